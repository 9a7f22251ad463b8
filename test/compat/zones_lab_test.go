// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// grantedWorkloads names those of localnetWorkloads that need the NetworkGrants in testdata/zone-objects.yaml.
var grantedWorkloads = []string{"fixed", "adopted", "router", "vrrp", "nested"}

var migrations = []migration{
	{VM: "copying", Source: "src1", Target: "dst1"},
	{VM: "switched", Source: "src2", Target: "dst2", Moved: true},
}

// stoppedVM has run on the first node, and has no pod in the recording.
const stoppedVM = "stopped"

// nodeAddress is the address that the second node has on the physical network. It is in the range of the grant static.
const nodeAddress = "10.1.192.12"

// transient matches the facts in the API that differ from run to run with any build.
var transient = []*regexp.Regexp{
	// A node's interfaces after the first one, br-ex, have random MAC addresses.
	regexp.MustCompile(`^Node \S+ \S+/node-addresses\.[1-9]`),
	// The quantity of a resource depends on the version of OVN. checkOffersKept checks that there is one.
	regexp.MustCompile(`^Node \S+ \.status\.(capacity|allocatable)\.ovn-dhcp-ipam\.io/`),
	// The subnet by which nodes reach the API depends on how many other API servers are running.
	regexp.MustCompile(`^Address_Set \S+ addresses: 172\.30\.`),
	// A zone that starts doesn't report the conditions that are in a status already. TestStoredConditions reads these reports.
	regexp.MustCompile(`^Lease \S+ \S+/conditions\.\d+\.`),
	// A zone takes over from one that is slow to write a status.
	regexp.MustCompile(`^Lease (network-grant-status|conditions-\w+-collector) \.spec\.holderIdentity: `),
}

// TestStoredDataInZones upgrades two nodes in the form interconnect, in the middle of two migrations.
func TestStoredDataInZones(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	forEachFormat(t, "stored-zones.txtar", recordZones, func(t *testing.T, name string, archive []byte) {
		s, sandboxes := replay(t, archive)
		files := parseRecording(archive)
		s.addNodeAddress()
		recordedMigrations := decodeAll[migration](t, files["migrations"])
		var guests []*lab.Guest
		for _, m := range recordedMigrations {
			guests = append(guests, s.restoreGuest(m, sandboxes))
		}
		stored := slices.Concat(s.facts(sandboxes), s.apiFacts(apiKinds...))
		storedOffers := s.offers()

		s.upgrade(sandboxes)
		s.checkNodeAddressIsProtected() // while the second node's annotation is still the release's
		s.on(1).upgradeNode(sandboxes)
		if !slices.Contains(withoutResources, name) {
			s.checkOffersKept(storedOffers)
		}
		s.checkKept(stored, slices.Concat(s.facts(sandboxes), s.apiFacts(apiKinds...)), slices.Concat(transient, migrated[name], []*regexp.Regexp{movedToLease})...)
		s.awaitGateway(sandboxes)

		for i, m := range recordedMigrations {
			s.completeMigration(m, guests[i], sandboxes)
		}
		s.checkGrants(sandboxes)
		s.on(1).checkStartWithPublishedLease(decodeAll[sandbox](t, files[stoppedVM])[0])
	})
}

func recordZones(t *testing.T, source string) []byte {
	s := setup{Zones: true}.start(t, source)
	s.addNodeAddress()
	var objects unstructured.UnstructuredList
	must(t, yaml.Unmarshal(readFile(t, "testdata/zone-objects.yaml"), &objects))
	for _, object := range objects.Items {
		must(t, s.api.Apply(t.Context(), &object))
	}
	var sandboxes []sandbox
	for _, w := range localnetWorkloads {
		if slices.Contains(grantedWorkloads, w.name) {
			sandboxes = append(sandboxes, s.attachWorkload(w))
		}
	}
	s.awaitGateway(sandboxes)
	stopped, guest := s.bootVM(kubevirt.New("default", stoppedVM, "default/lan"), stoppedVM)
	s.awaitAPIFact(apiLeases, "^Lease stored-lease-.*"+stopped.Leased+"/")
	must(t, guest.Stop(t.Context()))
	s.deleteLauncher(stopped)
	for _, m := range migrations {
		sandboxes = append(sandboxes, s.beginMigration(m)...)
	}
	s.addResources()
	for _, node := range s.Lab.Nodes {
		s.awaitAPIFact(apiLeases, "^Lease "+noderesource.LeasePrefix+node.Name+` \S+\.proof: `)
	}
	s.awaitAPIFact(apiNodes, nodeAddress+"/")
	s.awaitAPIFact(apiPolicies, "Ready-In-Zone-node1 .*Ready-In-Zone-node2 ")
	for _, grant := range []string{"static", "imported", "vrrp"} {
		s.awaitAPIFact(apiGrants, "^NetworkGrant "+grant+" .status.used: 1$")
	}
	for _, box := range sandboxes {
		poll.Eventually(t, func() error { return s.call("CHECK", box) })
	}
	files := slices.Concat(s.stopAndRecord(sandboxes), s.recordAPIObjects(), []txtar.File{
		{Name: "migrations", Data: encodeAll(t, migrations)},
		{Name: stoppedVM, Data: encodeAll(t, []sandbox{stopped})},
	})
	return txtar.Format(&txtar.Archive{Files: files})
}

// addNodeAddress gives the second node its address. The nodes' bridges get the same MAC addresses in each run.
func (s testSite) addNodeAddress() {
	for i, node := range s.Lab.Nodes {
		_, err := node.Vsctl(s.t.Context(), "set", "Bridge", "br-ex", fmt.Sprintf("other_config:hwaddr=02:00:00:00:01:%02d", i+1))
		must(s.t, err)
	}
	s.on(1).onNode("ip", "addr", "add", nodeAddress+"/24", "dev", "br-ex")
}

func (s testSite) awaitAPIFact(kind apiKind, pattern string) {
	poll.Eventually(s.t, func() error {
		facts := s.apiFacts(kind)
		if !slices.ContainsFunc(facts, regexp.MustCompile(pattern).MatchString) {
			return fmt.Errorf("nothing matches %q in:\n%s", pattern, strings.Join(facts, "\n"))
		}
		return nil
	})
}

// checkNodeAddressIsProtected checks that a pod doesn't get the second node's address, although a grant covers it.
func (s testSite) checkNodeAddressIsProtected() {
	pod := s.podOf(workload{name: "rival", network: "lan", static: nodeAddress})
	must(s.t, s.PutPod(pod))
	s.addNetns(sandboxPrefix + pod.Name)
	_, err := s.CNI(s.t.Context(), s.node, s.Attach("ADD", pod, s.network("lan"), sandboxPrefix+pod.Name))
	if want := "node " + s.Lab.Nodes[1].Name + " has it"; err == nil || !strings.Contains(err.Error(), want) {
		s.t.Errorf("ADD with the address of a node: got the error %v, want %q", err, want)
	}
	must(s.t, s.Delete("pod", pod.Namespace, pod.Name))
}

// checkGrants checks that the recorded grants give new attachments all that they gave the recorded ones. A running
// attachment proves nothing, since it keeps its privileges even if a grant becomes invalid.
func (s testSite) checkGrants(sandboxes []sandbox) {
	granted := slices.DeleteFunc(slices.Clone(sandboxes), func(box sandbox) bool { return !slices.Contains(grantedWorkloads, box.Pod) })
	isOther := func(fact string) bool { return !strings.Contains(fact, ".static.grant.") }
	stored := slices.DeleteFunc(s.annotationFacts(granted), isOther)
	if len(stored) == 0 {
		s.t.Fatal("no recorded pod has a grant in its annotation")
	}
	for _, box := range granted {
		must(s.t, s.call("DEL", box))
		result, err := s.CNI(s.t.Context(), box.Node, box.Call)
		must(s.t, err)
		if box.Leased == "" && (len(result.IPs) != 1 || result.IPs[0].Address.IP.String() != box.Sender.Addr) {
			s.t.Errorf("addresses of pod %s = %v, want the adopted %s", box.Pod, result.IPs, box.Sender.Addr)
		}
	}
	s.checkKept(stored, s.annotationFacts(granted))

	// The current build takes over the writing of the status.
	s.on(1).attachWorkload(workload{name: "later", network: "lan", static: "10.1.192.22"})
	s.awaitAPIFact(apiGrants, "^NetworkGrant static .status.used: 2$")
}

// checkStartWithPublishedLease starts a stopped VM in a zone that has never had it, while the DHCP server is down.
func (s testSite) checkStartWithPublishedLease(stopped sandbox) {
	must(s.t, s.Lab.DHCP.Stop())
	box := s.launch(kubevirt.New("default", stoppedVM, "default/lan").Start(s.Lab.Nodes[s.node].Name), "started")
	if box.MAC != stopped.MAC || box.Leased != stopped.Leased {
		s.t.Errorf("the VM has started with %s and %q, want %s and %s", box.MAC, box.Leased, stopped.MAC, stopped.Leased)
	}
}
