// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// migrated matches, for each release, the stored facts that the current build replaces on purpose.
var migrated = map[string][]*regexp.Regexp{
	"0bccf8b": migratedBefore82dac3d,
	"b0298c7": migratedBefore82dac3d,
	"85ba8c5a": {
		// The guard of a network with learn: all also covers the static ranges of other networks on its VLAN now.
		regexp.MustCompile(`^ACL 33ff2c92-\S+ match: `),
		// A station may also use its VM's address now.
		regexp.MustCompile(`^Logical_Switch_Port 61c985ee-\S+ port_security: 02:57:00:00:00:01 `),
		// The guard of the network "imported" lists what open ports may send now, and has no pinned addresses.
		regexp.MustCompile(`^Address_Set efe05e80-|(^ACL|acls: \[uuid) (9369c456|3661c13f|dee84f3a)-|^ACL bfd76274-\S+ match: `),
		unusedRangeGuard,
	},
	"1ce64497": {unusedRangeGuard},
	"5d86734f": {announcementGuard},
	"7ca1608a": {announcementGuard},
	"a27d11b5": {announcementGuard},
}

// announcementGuard matches the ACL against the gratuitous ARP of a migration's source. These recordings were made on OVN 23.03, and a
// later OVN doesn't need it.
var announcementGuard = regexp.MustCompile(`(^ACL|acls: \[uuid) 058bac31-`)

// wideDHCPException matches the ACLs of a default deny in every format up to a27d11b5 that let DHCP pass with any host. They
// are for IPv4 alone now, and for egress only with the known servers.
var wideDHCPException = regexp.MustCompile(`^ACL \S+ match: (in|out)port == @\w+ && udp.src==6[78] && udp.dst==6[78]$`)

// unusedRangeGuard matches the ACL with the static ranges of the network "imported", on which no guest chooses its address.
var unusedRangeGuard = regexp.MustCompile(`(^ACL|acls: \[uuid) b936ab48-`)

// migratedOnLayer2 matches the pinned addresses, their ACLs and that of the static ranges, which a network without learn: all no longer has.
var migratedOnLayer2 = regexp.MustCompile(`^Address_Set 512a112d-|(^ACL|acls: \[uuid) (68cca1dd|feb60a2b|45004c6b|33ff2c92)-|^ACL 5fef8442-\S+ match: `)

// routerAgeThreshold matches the option that now also says when the router of a layer2 network probes its neighbors.
var routerAgeThreshold = regexp.MustCompile(`^Logical_Router \S+ options: \[mac_binding_age_threshold 300\]`)

var migratedBefore82dac3d = []*regexp.Regexp{
	// Of 0bccf8b, and replaced since b0298c7: an open port's security without 0.0.0.0/0, the guard
	// dhcpServerPhysical, and the priority of two other guards.
	regexp.MustCompile(`port_security: [0-9a-f:]{17}$`),
	regexp.MustCompile(`1fdc76be-1990-5276-a6b0-5696d05e3f35`),
	regexp.MustCompile(`^ACL (45004c6b|732cf05d)\S+ priority: 2000$`),
	// The guards against DHCP servers cover every source port now.
	regexp.MustCompile(`^ACL \S+ match: .*\(\(udp.src==67 && udp.dst==68\) \|\| \(ip4.dst == 255`),
	// A NetworkQoS has its own address sets for destinations now: see checkQoS.
	regexp.MustCompile(`^Address_Set (bf07a774|72dd2e97|3d1eec9f|cf057029)-`),
	regexp.MustCompile(`^QoS \S+ match: .*a4308595440719051227`),
	// The controller ages MAC bindings now, and OVN does it later.
	regexp.MustCompile(`^Logical_Router \S+ options: \[mac_binding_age_threshold 300\]`),
	// The guard of open ports knows them by MAC address, and a slot has replaced each one's ACL: see checkGuard.
	regexp.MustCompile(`^Port_Group d91e5a04-|^ACL 1530ac3f-|^Logical_Switch \S+ acls: \[uuid 1530ac3f-`),
	regexp.MustCompile(`^ACL \S+ (match: inport == @|external_ids: \[ovn-dhcp-ipam/on )a12136211789813470124`),
	// A network whose guests OVN answers has no open ports, and so no guard.
	regexp.MustCompile(`^(Port_Group e5d41679|Address_Set 13c0d6bd|ACL (2e3ae932|0fb73e89|436fc9db))-`),
	// These have ovn-dhcp-ipam/sandbox now: see TestOVNKubeCleanUps.
	regexp.MustCompile(`^(Interface|QoS) \S+ external_ids: \[sandbox pod-(web|static)\]`),
}

// recordCopy matches the copy of an attachment's record in Open vSwitch, which follows the record.
// TestStoredDataWithoutStateDirectory reads it.
var recordCopy = regexp.MustCompile(`^Interface \S+ external_ids: \[ovn-dhcp-ipam/(ovn-k8s-cni-overlay|ovn-dhcp) `)

// TestStoredData upgrades a site with running pods on localnet networks from each release to the current build.
func TestStoredData(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	record := func(t *testing.T, source string) []byte {
		return recordStoredData(t, source, localnetSetup, localnetWorkloads)
	}
	forEachFormat(t, "stored.txtar", record, checkUpgrade)
}

// TestStoredDataOnLayer2 is TestStoredData for a layer2 network.
func TestStoredDataOnLayer2(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	record := func(t *testing.T, source string) []byte {
		return recordStoredData(t, source, layer2Setup, layer2Workloads)
	}
	forEachFormat(t, "stored-layer2.txtar", record, checkUpgrade)
}

// TestStoredDataOnLayer2InZones is TestStoredData for a layer2 network that a transit switch carries between two zones.
func TestStoredDataOnLayer2InZones(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	record := func(t *testing.T, source string) []byte {
		return recordStoredData(t, source, layer2ZonesSetup, layer2ZonesWorkloads)
	}
	forEachFormat(t, "stored-layer2-zones.txtar", record, checkUpgrade)
}

// TestStoredDataOnLayer3 is TestStoredData for a layer3 network, with a router in each of two zones.
func TestStoredDataOnLayer3(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	record := func(t *testing.T, source string) []byte {
		return recordStoredData(t, source, layer3Setup, layer3Workloads)
	}
	forEachFormat(t, "stored-layer3.txtar", record, checkUpgrade)
}

func checkUpgrade(t *testing.T, name string, archive []byte) {
	s, sandboxes := replay(t, archive)
	stored := s.facts(sandboxes)
	storedSets := s.rows(s.northbound(), "Address_Set")
	must(t, s.StartController())
	for i := range s.Lab.Nodes {
		s.on(i).upgradeNode(sandboxes)
		s.on(i).checkRenewal(sandboxesOn(sandboxes, i))
	}
	replaced := slices.Clone(migrated[name])
	if s.setup.Layer2 {
		replaced = append(replaced, migratedOnLayer2, routerAgeThreshold)
	}
	s.checkKept(s.withRenamedSets(stored, storedSets), s.facts(sandboxes), replaced...)
	must(t, s.checkACLsHaveNames())
	s.checkTraffic(sandboxes)
	if s.Lab.Overlay == nil {
		s.checkGuard(sandboxes)
	}
	s.checkQoS(sandboxes)
	for i := range s.Lab.Nodes {
		s.on(i).checkRelease(sandboxesOn(sandboxes, i))
	}
	s.checkDerivedMACs(sandboxes)
	s.checkRowsRemoved()
}

// TestStoredDataWithoutStateDirectory has the current build go by the records in Open vSwitch alone.
func TestStoredDataWithoutStateDirectory(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	for _, file := range []string{"stored.txtar", "stored-layer2.txtar"} {
		// Format 1 has no records in Open vSwitch.
		for _, commit := range formatsToReplay(t, 2, file) {
			t.Run(commit+"/"+file, func(t *testing.T) {
				t.Parallel()
				s, sandboxes := replay(t, readFile(t, recordingPath(commit, file)))
				must(t, os.RemoveAll(s.StateDir(0)))
				// The daemon recognizes a virtual function in a pod by its PCI device, which the lab's veth pair lacks.
				// So it undoes that attachment, and it must do so from the copy too.
				kept := slices.DeleteFunc(slices.Clone(sandboxes), hasVirtualFunction)
				s.upgrade(kept)
				s.awaitVirtualFunctionReturned(sandboxes)
				s.awaitRenewed(kept)
				s.checkRelease(kept)
			})
		}
	}
}

// upgrade starts the daemons, and waits until both are at work on the recorded state.
func (s testSite) upgrade(sandboxes []sandbox) {
	must(s.t, s.StartController())
	s.upgradeNode(sandboxes)
}

// upgradeNode starts the node's daemon, and waits until it and its zone's controller are at work on the recorded state.
func (s testSite) upgradeNode(sandboxes []sandbox) {
	must(s.t, s.StartNode(s.t.Context(), s.node))
	fresh := s.attach(s.Pod("default", fmt.Sprint("fresh", s.node), s.node, "uid-fresh"), s.network("lan"))
	must(s.t, s.call("DEL", fresh))
	for _, box := range sandboxes {
		if box.Node == s.node {
			poll.Eventually(s.t, func() error { return s.call("CHECK", box) })
		}
	}
}

func (s testSite) call(command string, box sandbox) error {
	box.Call.Command = command
	if _, err := s.CNI(s.t.Context(), box.Node, box.Call); err != nil {
		return fmt.Errorf("%s of pod %s: %w", command, box.Pod, err)
	}
	return nil
}

// facts returns a line for each stored value.
func (s testSite) facts(sandboxes []sandbox) []string {
	facts := s.adoptionFacts()
	for i := range s.Lab.Nodes {
		node := s.on(i)
		facts = slices.Concat(facts, rowFacts(node.northboundRows()), rowFacts(node.vswitchRows()), recordFacts(s.t, s.StateDir(i)))
	}
	return append(facts, s.annotationFacts(sandboxes)...)
}

func (s testSite) annotationFacts(sandboxes []sandbox) []string {
	var facts []string
	for _, box := range sandboxes {
		pod, err := s.GetPod("default", box.Pod)
		must(s.t, err)
		for _, value := range decodeAll[any](s.t, []byte(pod.Annotations[s.Annotation()])) {
			facts = append(facts, jsonFacts("annotation of "+box.Pod+" ", value)...)
		}
	}
	return facts
}

// adoptionFacts returns the facts in the records of adopted addresses.
func (s testSite) adoptionFacts() []string {
	var facts []string
	for _, path := range s.glob(s.Objects, "adopted-*.json") {
		lease := decodeAll[coordinationv1.Lease](s.t, readFile(s.t, path))[0]
		record := decodeAll[any](s.t, []byte(lease.Annotations["ovn-dhcp-ipam/adopted-address"]))[0]
		facts = append(facts, jsonFacts(lease.Name+" ", record)...)
	}
	return facts
}

// recordFacts returns the facts of the last version of each record below dir.
func recordFacts(t *testing.T, dir string) []string {
	var facts []string
	for _, file := range readTree(t, "state", dir) {
		if versions := decodeAll[any](t, file.Data); len(versions) > 0 {
			facts = append(facts, jsonFacts(file.Name+" ", versions[len(versions)-1])...)
		}
	}
	return facts
}

// jsonFacts returns a line for each leaf of a JSON value. All times are alike, since renewals move them.
func jsonFacts(path string, value any) []string {
	object, ok := value.(map[string]any)
	if !ok {
		if timestamp.MatchString(fmt.Sprint(value)) {
			value = "a time"
		}
		return []string{fmt.Sprintf("%s: %v", path, value)}
	}
	var facts []string
	for name, member := range object {
		facts = append(facts, jsonFacts(path+"."+name, member)...)
	}
	return facts
}

// recomputeMark matches the random value that makes ovn-northd recompute. Nothing reads it, and an upgrade that adds an ACL
// may replace it.
var recomputeMark = regexp.MustCompile(`^Logical_Switch \S+ external_ids: \[ovn-dhcp-ipam/recompute `)

// endsWithRestart matches two marks that any restart of the node daemon may remove: that of a lease which no guest has used
// as long as the daemon has watched, and that of a record which may be ahead of the pod's annotation.
var endsWithRestart = regexp.MustCompile(`\.(dhcp\.provisional|untold): true$`)

// movedForRollback matches a time that is in told_acquired now. Its old place is empty, so that the last release makes the address
// permanent again.
var movedForRollback = regexp.MustCompile(`^state/leases-ipv6/\S+ \.told\.acquired: `)

// checkKept checks that each stored fact still holds, unless a pattern of replaced matches it. Additions are allowed.
func (s testSite) checkKept(stored, now []string, replaced ...*regexp.Regexp) {
	s.t.Helper()
	replaced = append([]*regexp.Regexp{recordCopy, recomputeMark, endsWithRestart, movedForRollback, wideDHCPException}, replaced...)
	for _, fact := range stored {
		isReplaced := slices.ContainsFunc(replaced, func(r *regexp.Regexp) bool { return r.MatchString(fact) })
		if !isReplaced && !slices.Contains(now, fact) {
			s.t.Errorf("lost or changed: %s", fact)
		}
	}
}

// awaitGateway waits until all pods reach the gateway from each of their addresses, which include virtual IPs.
// A pod has a route for a leased IPv6 address only after a router advertisement.
func (s testSite) awaitGateway(sandboxes []sandbox) {
	gateway := s.Lab.Phys.Gateway.String()
	for _, box := range sandboxes {
		if box.Sender != nil {
			poll.Eventually(s.t, func() error { return s.ping(box.Sender.netns(box), "-I", box.Sender.Addr, gateway) })
		}
		if box.HasGuest {
			continue
		}
		for _, prefix := range box.InterfaceAddrs {
			source := netip.MustParsePrefix(prefix).Addr()
			if source.Is4() {
				poll.Eventually(s.t, func() error { return s.ping(box.Call.ContainerID, "-I", source.String(), gateway) })
			} else if s.setup.RouterAdvertisements {
				poll.Eventually(s.t, func() error { return s.ping(box.Call.ContainerID, "-I", source.String(), ipv6Router) })
			}
		}
	}
}

// checkTraffic checks that pods reach the gateway, and that the policy admits only web to db.
func (s testSite) checkTraffic(sandboxes []sandbox) {
	s.awaitGateway(sandboxes)
	db := sandboxOf(sandboxes, "db")
	poll.Eventually(s.t, func() error { return s.ping(sandboxPrefix+"web", db.Leased) })
	if s.ping(sandboxPrefix+"other", db.Leased) == nil {
		s.t.Error("pod other reaches pod db, against the policy")
	}
}

// checkGuard checks that the open port of the virtual machine passes its own address, but no pinned one.
func (s testSite) checkGuard(sandboxes []sandbox) {
	vm := sandboxOf(sandboxes, "vm")
	for source, want := range map[string]bool{vm.Leased: true, sandboxOf(sandboxes, "web").Leased: false, s.Lab.Phys.Gateway.String(): false} {
		frame := fmt.Sprintf("in_port=%s,arp,dl_src=%s,dl_dst=02:00:00:00:00:09,arp_op=2,arp_sha=%[2]s,arp_spa=%s", vm.HostIfName, vm.MAC, source)
		way := string(output(s.t, s.Lab.Nodes[0].Command(s.t.Context(), "ovs-appctl", "ofproto/trace", "br-int", frame)))
		if got := !strings.Contains(way, "Datapath actions: drop"); got != want {
			s.t.Errorf("the open port passes %s: %v, want %v\n%s", source, got, want, way)
		}
	}
}

// checkQoS checks that the QoS rule applies from web to db, whatever its address sets are called.
func (s testSite) checkQoS(sandboxes []sandbox) {
	var pairs, got []string
	for _, set := range s.rows(s.northbound(), "Address_Set") {
		pairs = append(pairs, fmt.Sprint("$", set.Columns["name"]), fmt.Sprint(set.Columns["addresses"]))
	}
	for _, qos := range s.rows(s.northbound(), "QoS") {
		got = append(got, strings.NewReplacer(pairs...).Replace(qos.Columns["match"].(string)))
	}
	want := fmt.Sprintf("ip4.src == {%s} && ip4.dst == {%s}", sandboxOf(sandboxes, "web").Leased, sandboxOf(sandboxes, "db").Leased)
	if !slices.Equal(got, []string{want}) {
		s.t.Errorf("QoS matches = %q, want %q", got, want)
	}
}

// serverLeases returns the server's leases of both families, but for those that guests renew and release.
func (s testSite) serverLeases(sandboxes []sandbox) []lab.DHCPLease {
	v4, err4 := s.Lab.DHCP.Leases()
	v6, err6 := s.Lab.DHCP.Leases6()
	must(s.t, errors.Join(err4, err6))
	return slices.DeleteFunc(append(v4, v6...), func(lease lab.DHCPLease) bool {
		return !slices.ContainsFunc(sandboxes, func(box sandbox) bool { return box.MAC == lease.MAC.String() && !box.GuestRenews })
	})
}

// checkRenewal moves the node's clock beyond T1. The daemon must renew each lease, and not start over.
func (s testSite) checkRenewal(sandboxes []sandbox) {
	before := s.restartNodeLater(7 * time.Hour)
	s.awaitRenewed(sandboxes)
	s.awaitLeasesRewritten(sandboxes, s.StateDir(s.node), before)
	s.checkNoRestart(sandboxes)
}

// restartNodeLater restarts the node's daemon with a clock that is ahead. It returns the state directory's files from in between.
func (s testSite) restartNodeLater(ahead time.Duration) []txtar.File {
	must(s.t, s.StopNode(s.node, syscall.SIGTERM))
	files := readTree(s.t, "state", s.StateDir(s.node))
	must(s.t, s.SetBootClock(s.node, ahead))
	must(s.t, s.StartNode(s.t.Context(), s.node))
	return files
}

// awaitLeasesRewritten waits until the daemon has rewritten the record of each lease that it renews. Only then does a
// record show which of its values the current build has kept.
func (s testSite) awaitLeasesRewritten(sandboxes []sandbox, dir string, before []txtar.File) {
	for _, file := range before {
		path := strings.TrimPrefix(file.Name, "state/")
		guestRenews := slices.ContainsFunc(sandboxes, func(box sandbox) bool {
			return box.GuestRenews && strings.Contains(path, "/"+box.Call.ContainerID+":")
		})
		if guestRenews || !strings.HasPrefix(path, "leases") || !strings.HasSuffix(path, ".json") {
			continue
		}
		poll.Eventually(s.t, poll.True("a new version of "+path, func() bool {
			return !bytes.Equal(readFile(s.t, filepath.Join(dir, path)), file.Data)
		}))
	}
}

// checkNoRestart checks that no client has gone back to asking for a new lease.
func (s testSite) checkNoRestart(sandboxes []sandbox) {
	for _, box := range sandboxes {
		if line := regexp.MustCompile(`DHCP(DISCOVER|SOLICIT|NAK).*` + box.MAC).FindString(s.Lab.DHCP.Log()); line != "" {
			s.t.Errorf("pod %s started over: %s", box.Pod, line)
		}
	}
}

func (s testSite) awaitRenewed(sandboxes []sandbox) {
	poll.Eventually(s.t, func() error {
		var renewed []string
		for _, lease := range s.serverLeases(sandboxes) {
			if time.Until(lease.Expiry) < 2*time.Hour {
				return fmt.Errorf("the lease of %s is not renewed", lease.Addr)
			}
			renewed = append(renewed, lease.Addr.String())
		}
		for _, box := range sandboxes {
			if !box.GuestRenews && !box.NoLease && !slices.Contains(renewed, box.Leased) {
				return fmt.Errorf("the server has no lease of %s for pod %s", box.Leased, box.Pod)
			}
		}
		return nil
	})
}

// checkRelease deletes the sandboxes. The server must get the leases back, and the node must keep nothing.
func (s testSite) checkRelease(sandboxes []sandbox) {
	// A DEL appends the attachment, as the daemon has read it, to its record. Hard links keep that.
	kept := filepath.Join(s.Lab.Nodes[s.node].Dir, "deleted")
	must(s.t, os.Mkdir(kept, 0o700))
	for _, path := range s.glob(s.StateDir(s.node), "attachments/*.json") {
		must(s.t, os.Link(path, filepath.Join(kept, filepath.Base(path))))
	}
	stored := recordFacts(s.t, kept)
	for i, fact := range stored {
		stored[i] = strings.Replace(fact, " .state: live", " .state: leaving", 1)
	}
	for _, box := range sandboxes {
		must(s.t, s.call("DEL", box))
	}
	s.checkKept(stored, recordFacts(s.t, kept), statesOfFullRecords(s.t, kept)...)
	s.awaitNothingLeft(sandboxes)
}

// statesOfFullRecords matches the state in each record whose file may have no room for another version. The daemon replaces
// such a file, so a hard link to it misses the DEL.
func statesOfFullRecords(t *testing.T, dir string) []*regexp.Regexp {
	const maxFile = 16 << 10 // This is the limit of package store.
	var states []*regexp.Regexp
	for _, file := range readTree(t, "state", dir) {
		versions := lines(file.Data)
		if len(file.Data)+2*len(versions[len(versions)-1]) > maxFile {
			states = append(states, regexp.MustCompile("^"+regexp.QuoteMeta(file.Name+" .state: ")))
		}
	}
	return states
}

// awaitNothingLeft waits until neither the node nor the DHCP server keeps anything of deleted sandboxes, except guests' leases.
func (s testSite) awaitNothingLeft(sandboxes []sandbox) {
	s.awaitVirtualFunctionReturned(sandboxes)
	pods := slices.DeleteFunc(slices.Clone(sandboxes), func(box sandbox) bool { return box.HasGuest })
	poll.Eventually(s.t, func() error {
		return errors.Join(
			noneLeft("leases at the server", s.serverLeases(pods)),
			noneLeft("rows of Open vSwitch", s.vswitchRows()),
			noneLeft("records", s.glob(s.StateDir(s.node), "*/*.json*")),
		)
	})
}

// checkDerivedMACs attaches the same pods anew, with nothing left of their former attachments. The ADDs run
// concurrently, because several of them wait for duplicate address detection.
func (s testSite) checkDerivedMACs(sandboxes []sandbox) {
	var calls sync.WaitGroup
	for _, box := range sandboxes {
		calls.Go(func() {
			if err := s.attachAgain(box); err != nil {
				s.t.Error(err)
			}
		})
	}
	calls.Wait()
}

// attachAgain makes an ADD and a DEL. It returns an error unless the pod gets the recorded MAC address.
func (s testSite) attachAgain(box sandbox) error {
	result, err := s.CNI(s.t.Context(), box.Node, box.Call)
	if err != nil {
		return fmt.Errorf("ADD of pod %s: %w", box.Pod, err)
	}
	if got := result.Interfaces[1].Mac; got != box.MAC {
		return fmt.Errorf("MAC address of pod %s = %s, want %s", box.Pod, got, box.MAC)
	}
	if box.Sender != nil && box.Leased == "" && (len(result.IPs) != 1 || result.IPs[0].Address.IP.String() != box.Sender.Addr) {
		return fmt.Errorf("addresses of pod %s = %v, want the adopted %s", box.Pod, result.IPs, box.Sender.Addr)
	}
	return s.call("DEL", box)
}

// checkRowsRemoved deletes all objects but the Nodes, without which a zone's controller changes nothing. A row that
// stays is one that the controller didn't know as its own.
func (s testSite) checkRowsRemoved() {
	for _, path := range s.glob(s.Objects, "[a-z]*.*") {
		if !bytes.Contains(readFile(s.t, path), []byte("\nkind: Node\n")) {
			must(s.t, os.Remove(path))
		}
	}
	for i := range s.Lab.Nodes {
		poll.Eventually(s.t, func() error { return noneLeft("northbound rows", s.on(i).northboundRows()) })
	}
}

func (s testSite) glob(dir, pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	must(s.t, err)
	return paths
}

func noneLeft[T any](what string, left []T) error {
	if len(left) > 0 {
		return fmt.Errorf("%s are left: %v", what, left)
	}
	return nil
}
