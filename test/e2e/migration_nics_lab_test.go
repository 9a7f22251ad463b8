//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// launched is a machine's pod with all its NICs, by their names.
type launched struct {
	home
	*vm
	nics map[string]*vm
}

// launch creates a pod of a machine, and adds its NICs. These are on the world's network, or on one of others.
func (h home) launch(m *kubevirt.Machine, pod *corev1.Pod, others ...site.Network) *launched {
	h.t.Helper()
	h.must(h.PutPod(pod))
	l := &launched{home: h, vm: h.sandboxOf(m, pod, h.node), nics: map[string]*vm{}}
	for _, nic := range m.NICs {
		network := h.lan
		for _, other := range others {
			if nic.NAD == other.Namespace+"/"+other.Name {
				network = other
			}
		}
		l.add(nic.Name, network)
	}
	l.change(kubevirt.MarkScheduled)
	return l
}

// add makes the ADD of a NIC, which may yield no address. No other NIC may have its MAC address.
func (l *launched) add(name string, network site.Network) {
	l.t.Helper()
	nic := *l.vm
	nic.call = l.AttachAs("ADD", l.pod, network, nic.netns, l.machine.Interface(name))
	result := l.cni(nic.node, nic.call)
	var err error
	nic.mac, err = net.ParseMAC(result.Interfaces[1].Mac)
	l.must(err)
	if len(result.IPs) > 0 {
		nic.addr = netip.MustParsePrefix(result.IPs[0].Address.String())
	}
	for otherName, other := range l.nics {
		if other.mac.String() == nic.mac.String() {
			l.t.Fatalf("%s and %s both have %s", name, otherName, nic.mac)
		}
	}
	l.nics[name] = &nic
}

func (l *launched) del(name string) {
	l.t.Helper()
	nic := l.nics[name]
	nic.call.Command = "DEL"
	l.cni(nic.node, nic.call)
	delete(l.nics, name)
}

func (l *launched) change(edit func(*corev1.Pod)) {
	l.t.Helper()
	l.must(l.ChangePod(l.pod.Namespace, l.pod.Name, edit))
}

// complete ends the source of a migration. Its object stays.
func (l *launched) complete() {
	l.t.Helper()
	l.change(func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded })
	for name := range l.nics {
		l.del(name)
	}
}

// boot starts the guest's DHCP client on a NIC.
func (l *launched) boot(name string) *lab.Guest {
	l.t.Helper()
	g := l.guest(l.nics[name])
	l.bound(g, l.nics[name].addr, "bound", 1)
	l.connected(g)
	return g
}

// targetAt launches the target of a migration.
func (l *launched) targetAt(to home, others ...site.Network) *launched {
	l.t.Helper()
	return to.launch(l.machine, l.machine.Target(l.name(), to.name()), others...)
}

// receive moves a NIC of the guest to the pod. A NIC with an IPv4 address announces itself by gratuitous ARP alone.
func (l *launched) receive(g *lab.Guest, name string) {
	l.t.Helper()
	nic := l.nics[name]
	if nic.mac.String() != g.MAC.String() {
		l.t.Fatalf("%s has %s in the target, but %s in the guest", name, nic.mac, g.MAC)
	}
	migration, err := g.PrepareMigration(l.t.Context(), l.Lab, nic.netns, nic.call.IfName)
	l.must(err)
	if nic.addr.Addr().Is4() {
		migration.AnnounceByARP(nic.addr.Addr())
	}
	announced, err := migration.Move()
	l.must(err)
	<-announced
}

// handOver migrates the guest, whose NIC must keep its address and work in exactly one pod at a time.
func (l *launched) handOver(g *lab.Guest, name string, target *launched) *launched {
	l.t.Helper()
	if got, want := target.nics[name].addr, l.nics[name].addr; got != want {
		l.t.Fatalf("%s has %s in the target, want %s", name, got, want)
	}
	target.awaitPort(name, "disabled")
	l.connected(g)
	l.awaitPort(name, "enabled")
	target.receive(g, name)
	target.connected(g)
	l.awaitPort(name, "disabled")
	l.complete() // KubeVirt's marks on the target can come a minute later
	target.connected(g)
	target.arrived(target.vm)
	target.connected(g)
	return target
}

func (l *launched) attachments() []status.Attachment {
	l.t.Helper()
	pod, err := l.GetPod(l.pod.Namespace, l.pod.Name)
	l.must(err)
	return status.Of(pod, func(string) bool { return true }, status.Problems{})
}

// awaitPort waits until the logical port of a NIC is "enabled" or "disabled".
func (l *launched) awaitPort(name, want string) {
	l.t.Helper()
	l.eventually(func() string {
		for _, a := range l.attachments() {
			if a.MAC == l.nics[name].mac.String() && l.nbctl("lsp-get-enabled", a.Port) == want {
				return ""
			}
		}
		return fmt.Sprintf("the port of %s in %s is not %s", name, l.pod.Name, want)
	})
}

// connected waits until a guest reaches the gateway.
func (w *world) connected(g *lab.Guest) {
	w.t.Helper()
	w.nbctl("--wait=hv", "sync")
	w.eventually(func() string {
		out, err := g.Command(w.t.Context(), "ping", "-c1", "-w1", w.Lab.Phys.Gateway.String()).CombinedOutput()
		if err != nil {
			return fmt.Sprintf("guest %s doesn't reach the gateway: %s", g.MAC, out)
		}
		return ""
	})
}

// furtherNAD creates a NAD like the world's, with changes to its configuration.
func (w *world) furtherNAD(namespace, name string, changes map[string]any) site.Network {
	w.t.Helper()
	network := w.lanWith(changes)
	network.Namespace = namespace
	network.Name = name
	w.must(w.PutNetwork(network))
	return network
}

// during returns h for a subtest.
func (h home) during(t *testing.T) home {
	w := *h.world
	w.t = t
	return home{&w, h.node}
}

func twoNodes(t *testing.T) (home, home) {
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	return home{w, 0}, home{w, 1}
}

func twoZones(t *testing.T) (home, home) { return twoZonesWith(t, site.Options{}) }

// twoZonesWith starts two zones with one node each. o.Lab is that of the first, which has the physical network.
func twoZonesWith(t *testing.T, o site.Options) (home, home) {
	inZone := func(zone string) []string { return append([]string{"--zone", zone}, o.ControllerArgs...) }
	a := newWorld(t, site.Options{ControllerArgs: inZone("a"), Lab: o.Lab})
	b := newWorld(t, site.Options{ControllerArgs: inZone("b"), Beside: a.Site})
	for zone, w := range map[string]*world{"a": a, "b": b} {
		w.apply(fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s, annotations: {k8s.ovn.org/zone-name: %s}}}", w.Lab.Nodes[0].Name, zone))
	}
	return home{a, 0}, home{b, 0}
}

// runCases runs cases, one after the other, on the same two nodes.
func runCases(t *testing.T, nodes func(*testing.T) (home, home), cases map[string]func(a, b home)) {
	t.Parallel()
	a, b := nodes(t)
	for name, run := range cases {
		t.Run(name, func(t *testing.T) { run(a.during(t), b.during(t)) })
	}
}

// TestMigrationWithChangedNICs migrates machines whose target has other NICs or NADs than the source.
func TestMigrationWithChangedNICs(t *testing.T) {
	runCases(t, twoNodes, map[string]func(a, b home){
		"unplugged and plugged again": unplugAndPlugAgain,
		"misspelt key":                misspellKey,
		"unplugged with a DEL":        unplugWithDEL,
		"ordinal names become hashes": hashOrdinalNames,
		"other NAD on the VLAN":       changeNAD,
		"other VLAN":                  changeVLAN,
		"entries of an older version": migrateOlderEntries,
		"hotplugged on the same NAD":  hotplugOnSameNAD,
	})
}

// TestChangedMachinesBetweenZones repeats the cases in which two controllers must agree on a NIC's ports.
func TestChangedMachinesBetweenZones(t *testing.T) {
	runCases(t, twoZones, map[string]func(a, b home){
		"misspelt key":          misspellKey,
		"unplugged with a DEL":  unplugWithDEL,
		"other NAD on the VLAN": changeNAD,
		"other namespace":       changeNamespace,
		"refused rival":         migratePastRival,
	})
}

func unplugAndPlugAgain(a, b home) {
	m := kubevirt.New("default", "replug", "lan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.Unplug("nic1")
	source.change(m.Select)
	there := source.handOver(g, "nic2", source.targetAt(b))

	// nic1 comes back at the position from which the MAC address of nic2 derives.
	m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic1", NAD: "lan"})
	there.change(m.Select)
	back := there.handOver(g, "nic2", there.targetAt(a))
	back.boot("nic1")
}

// hotplugOnSameNAD traces a NIC that is in the running pod's selection, but that only the next migration attaches.
func hotplugOnSameNAD(a, b home) {
	m := kubevirt.New("default", "hotplug", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic2", NAD: "lan"})
	source.change(m.Select)
	a.reports(a.node, a.traceArgs(source.pod, 0), "interface "+m.Interface("nic2")+" was added", "waits for the migration")
	target := source.handOver(g, "nic1", source.targetAt(b))
	target.boot("nic2")

	// The pod's own link-local addresses are not taken for the guest's.
	links := kubevirt.LinksOf(m.Interface("nic2"))
	for _, link := range []string{links.Bridge, links.Tap} {
		b.eventually(func() string {
			out, err := b.Lab.InNetns(b.t.Context(), target.netns, "ip", "-6", "address", "show", "dev", link, "-tentative").CombinedOutput()
			if err != nil || !strings.Contains(string(out), "fe80::") {
				return fmt.Sprintf("%s has no link-local address: %v: %s", link, err, out)
			}
			return ""
		})
	}
	b.hasNoEvent(target.pod, "ForeignMACDropped")
	for _, attachment := range target.attachments() {
		if len(attachment.IPv6) > 0 {
			b.t.Errorf("%s has the IPv6 addresses %v", attachment.Network, attachment.IPv6)
		}
	}
}

func unplugWithDEL(a, b home) {
	m := kubevirt.New("default", "unplug", "lan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.Unplug("nic1")
	source.change(m.Select)
	source.del("nic1")
	if got := source.attachments(); len(got) != 1 {
		a.t.Errorf("status shows %+v, want only nic2", got)
	}
	target := source.handOver(g, "nic2", source.targetAt(b))

	m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic3", NAD: "lan"})
	target.change(m.Select)
	target.add("nic3", b.lan)
	target.boot("nic3")
	target.connected(g)
}

func hashOrdinalNames(a, b home) {
	second := a.furtherNAD("default", "second", nil)
	m := kubevirt.New("default", "ordinal", "lan", "lan")
	m.OrdinalNames = true
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.OrdinalNames = false
	m.NIC("nic1").NAD = "default/second" // nic2 gets the NAD key that nic1 had
	source.handOver(g, "nic2", source.targetAt(b, second))
}

// answeredNAD creates a NAD of a network on which the node keeps leases, and would release them at a DEL.
func (w *world) answeredNAD(namespace, name, network string) site.Network {
	return w.furtherNAD(namespace, name, map[string]any{"name": network, "ipam": map[string]any{"type": "dhcp", "answer": "ovn"}})
}

// notReleased checks that the DHCP server has seen no RELEASE of a guest.
func (w *world) notReleased(g *lab.Guest) {
	w.t.Helper()
	for line := range strings.Lines(w.Lab.DHCP.Log()) {
		if strings.Contains(line, "DHCPRELEASE") && strings.Contains(line, g.MAC.String()) {
			w.t.Errorf("the guest's lease was released: %s", line)
		}
	}
}

func changeNAD(a, b home) {
	first := a.answeredNAD("default", "red", "red")
	sameNetwork := a.answeredNAD("default", "crimson", "red")
	otherNetwork := a.answeredNAD("default", "blue", "blue")
	m := kubevirt.New("default", "nad", "default/red")
	source := a.launch(m, m.Start(a.name()), first)
	g := source.boot("nic1")
	m.NIC("nic1").NAD = "default/crimson"
	there := source.handOver(g, "nic1", source.targetAt(b, sameNetwork))
	m.NIC("nic1").NAD = "default/blue"
	there.handOver(g, "nic1", there.targetAt(a, otherNetwork))
	a.notReleased(g)
	a.hasNoEvent(there.pod, "DHCPLeaseChanged")
}

// changeVLAN migrates to a VLAN without a DHCP server, and back.
func changeVLAN(a, b home) {
	silent := a.furtherNAD("default", "silent", map[string]any{"name": "silent", "vlanID": 20})
	m := kubevirt.New("default", "vlan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	m.NIC("nic1").NAD = "default/silent"
	there := source.targetAt(b, silent)
	if addr := there.nics["nic1"].addr; addr.IsValid() {
		a.t.Errorf("the guest may use %s on a VLAN where it has no lease", addr)
	}
	there.receive(g, "nic1")
	there.arrived(there.vm)
	source.complete()

	m.NIC("nic1").NAD = "lan"
	back := there.targetAt(a)
	back.receive(g, "nic1")
	back.arrived(back.vm)
	there.complete()
	if got, want := a.on(g, 2), back.nics["nic1"].addr; got != want {
		a.t.Errorf("the guest got %s, the ADD %s", got, want)
	}
	a.connected(g)
}

// migrateOlderEntries checks that the node completes entries without "nic", even after a NIC has left the selection.
func migrateOlderEntries(a, b home) {
	m := kubevirt.New("default", "older", "lan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.Unplug("nic1")
	source.change(func(pod *corev1.Pod) {
		m.Select(pod)
		var entries map[string]map[string]any
		a.must(json.Unmarshal([]byte(pod.Annotations[podnet.Annotation]), &entries))
		for _, e := range entries {
			delete(e, "nic")
		}
		data, err := json.Marshal(entries)
		a.must(err)
		pod.Annotations[podnet.Annotation] = string(data)
	})
	a.eventually(func() string {
		pod, err := a.GetPod("default", source.pod.Name)
		a.must(err)
		if value := pod.Annotations[podnet.Annotation]; strings.Count(value, `"interface"`) != 2 {
			return "the entries don't name their interfaces: " + value
		}
		return ""
	})
	source.handOver(g, "nic2", source.targetAt(b))
}
