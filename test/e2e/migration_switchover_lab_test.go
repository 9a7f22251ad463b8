// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// stallTimeout is shorter than the 30 seconds after which a wrong conntrack entry expires.
const stallTimeout = 20 * time.Second

// switchoverWorld has a quiet guest under a policy. Its observers are a host outside and a pod on each of three nodes.
type switchoverWorld struct {
	*world
	vm        *vm
	guest     *lab.Guest
	observers []socketHost
	// denied is a pod that the policy keeps from the guest.
	denied socketHost
}

// TestSwitchover moves a guest while the controllers are stopped, and back while the API hangs.
func TestSwitchover(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	w := newSwitchoverWorld(t)
	w.runStep("cancelled", w.cancelMigration)
	w.runStep("no controller", func() { w.migrateDuring("no-controller", w.stopControllers) })
	w.runStep("no API", func() { w.migrateDuring("no-api", w.freezeObjects) })
	w.assertMatchesParsed()
}

func newSwitchoverWorld(t *testing.T) *switchoverWorld {
	w := &switchoverWorld{world: newWorld(t, site.Options{Lab: lab.Options{Nodes: 3}})}
	w.must(w.Lab.DisableTCPSequenceCheck(t.Context()))
	peers := fmt.Sprintf("[{ipBlock: {cidr: %s/32}}, {podSelector: {matchLabels: {app: observer}}}]", w.Lab.Phys.Gateway)
	w.apply(policyYAML("vm", fmt.Sprintf("{podSelector: {matchLabels: {kubevirt.io: virt-launcher}}, ingress: [{from: %s}], egress: [{to: %[1]s}]}", peers)))
	startPod := func(app string, node int) socketHost {
		return w.socketsOf(w.attachMember("default", fmt.Sprint(app, node), node, map[string]string{"app": app}))
	}
	w.observers = []socketHost{w.outsideSockets()}
	for node := range w.Lab.Nodes {
		w.observers = append(w.observers, startPod("observer", node))
	}
	w.denied = startPod("denied", 1)
	w.vm = w.newVM("vm1", 0)
	w.guest = w.bootGuestOnline(w.vm)
	w.waitForVMAddress(w.vm, podnet.StateBound, w.vm.addr)
	w.pinOutsideHost(w.guest)
	return w
}

// runStep runs a subtest on the same guest, and ends the test if that fails.
func (w *switchoverWorld) runStep(name string, step func()) {
	parent := w.t
	passed := parent.Run(name, func(t *testing.T) {
		w.t = t
		step()
	})
	w.t = parent
	if !passed {
		parent.FailNow()
	}
}

func (w *switchoverWorld) stopControllers() (start func()) {
	w.must(w.StopController(0, syscall.SIGKILL))
	return func() { w.must(w.StartController()) }
}

func (w *switchoverWorld) guestHost() socketHost {
	return socketHost{w.world, "guest", w.Lab.NetnsPath(w.guest.Netns), w.vm.addr.Addr()}
}

// connectObservers opens and uses a connection from each observer to the guest.
func (w *switchoverWorld) connectObservers() (connections []tcpConnection) {
	w.t.Helper()
	for _, observer := range w.observers {
		connections = append(connections, observer.connect(w.guestHost(), guestPort))
	}
	w.assertConnectionsWork("when it is new", connections)
	return connections
}

func (w *switchoverWorld) assertConnectionsWork(when string, connections []tcpConnection) {
	w.t.Helper()
	for i, c := range connections {
		if err := c.exchange(stallTimeout); err != nil {
			w.t.Fatalf("the connection of the %s, %s: %v; the physical network has the guest behind %q", w.observers[i].name, when, err, w.nodeOfMAC(w.vm.mac))
		}
	}
}

// watchConntrackFlush returns a function that waits until a target's node has forgotten the connections that it has tracked so
// far. Without the check of sequence numbers, their traffic wouldn't show that.
func (w *switchoverWorld) watchConntrackFlush(target *vm) (wait func()) {
	zone := w.vsctl(target.node, "get", "Bridge", "br-int", "external_ids:ct-zone-"+target.port())
	dump := func() string {
		return w.runOnNode(target.node, "ovs-appctl", "dpctl/dump-conntrack", "zone="+strings.Trim(zone, `"`))
	}
	tracked := regexp.MustCompile(`tcp,orig=\(.*?\)`).FindAllString(dump(), -1)
	w.t.Logf("the target has tracked %d connections", len(tracked))
	return func() {
		poll.Within(w.t, stallTimeout, poll.True("the flush of the target's conntrack zone", func() bool {
			now := dump()
			return len(tracked) == 0 || slices.ContainsFunc(tracked, func(c string) bool { return !strings.Contains(now, c) })
		}))
	}
}

// cancelMigration checks that a target which never gets the guest neither diverts nor receives its traffic.
func (w *switchoverWorld) cancelMigration() {
	to := worldNode{w.world, 1}
	assertNotDiverted := to.watchMACStaysAway(w.vm.mac)
	target := to.attachTarget(w.vm, "cancelled")
	// An interface that forwards IPv6 would report the routers' multicast groups.
	w.runIn(target.netns, "sysctl", "-w", "net.ipv6.conf.all.forwarding=1")
	connections := w.connectObservers()
	counters := w.runIn(target.netns, "ip", "-json", "-statistics", "link", "show", target.call.IfName)
	var links []struct {
		Stats64 struct{ RX, TX struct{ Bytes int } }
	}
	w.must(json.Unmarshal([]byte(counters), &links))
	const sentByEachObserver = 16000
	if got := links[0].Stats64; got.TX.Bytes > 0 || got.RX.Bytes >= sentByEachObserver {
		w.t.Errorf("the target has sent frames, or received the guest's: %+v", got)
	}
	to.deleteLauncher(target, corev1.PodFailed)
	w.waitForVMAddress(w.vm, podnet.StateBound, w.vm.addr)
	w.assertConnectionsWork("after a cancelled migration", connections)
	assertNotDiverted()
}

// migrateDuring moves the guest to the other one of the first two nodes, during an outage that begins after the target's ADD.
func (w *switchoverWorld) migrateDuring(name string, beginOutage func() (end func())) {
	from, to := worldNode{w.world, w.vm.node}, worldNode{w.world, 1 - w.vm.node}
	older := w.connectObservers()
	assertNotDiverted := to.watchMACStaysAway(w.vm.mac)
	target := to.attachTarget(w.vm, name)
	endOutage := sync.OnceFunc(beginOutage())
	defer endOutage()
	m, err := w.guest.PrepareMigration(w.t.Context(), w.Lab, target.netns, target.call.IfName)
	w.must(err)
	newer := w.connectObservers()
	for range 10 { // this moves the sequence numbers far beyond what the target's node has seen acknowledged
		w.assertConnectionsWork("during the copy", older)
	}
	assertNotDiverted()

	waitForFlush := w.watchConntrackFlush(target)
	announced, err := m.Move()
	w.must(err)
	<-announced
	waitForFlush()
	w.assertConnectionsWork(name+", opened before the copy", older)
	w.assertConnectionsWork(name+", opened during the copy", newer)
	w.connectObservers()
	if !w.denied.isSYNDropped(0, w.guestHost(), closedPort) || !w.guestHost().isSYNDropped(0, w.denied, closedPort) {
		w.t.Errorf("%s: the policy doesn't isolate the guest", name)
	}

	endOutage()
	from.deleteLauncher(w.vm, corev1.PodSucceeded)
	to.markMigrationCompleted(target)
	w.vm = target
	w.waitForVMAddress(target, podnet.StateBound, target.addr)
	w.assertConnectionsWork("after the migration", older)
}

// TestSwitchoverOfEachSource moves a guest of each of the addressSources while neither a controller nor the API works.
func TestSwitchoverOfEachSource(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.OlderOVN)
	t.Parallel()
	w := newLifecycleSite(t)
	w.startGuests()
	w.checkGuests("at first")
	if w.ovnVersion() < "24.09" && !w.hasZonePerNode() { // see docs/guides/live-migration.md
		w.guests = slices.DeleteFunc(w.guests, func(g *quietGuest) bool { return g.entry().DHCP.Answer != nil })
	}
	var checks []func()
	for _, g := range w.guests {
		checks = append(checks, worldNode{w.world, 1}.watchMACStaysAway(g.guest.MAC))
	}
	sources := w.attachTargets()
	w.withoutController(func() {
		w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "neigh", "flush", "all")))
		w.pingGuests("during the copy")
		for _, assertNotDiverted := range checks {
			assertNotDiverted()
		}
		defer w.freezeObjects()()
		w.moveGuests()
		w.pingGuests("after the switchover")
	})
	w.completeMigrations(sources)
	w.checkGuests("after the migration")
	if strings.Contains(w.Logs(), "a lease has no record") {
		t.Error("a node has warned of a lost record, although it only took over the lease of a migrated guest")
	}
}

// TestSwitchoverAfterNewLease moves a guest before its old node has announced its new lease. That node must then leave the
// traffic where it is, although no controller disables its port.
func TestSwitchoverAfterNewLease(t *testing.T) {
	t.Parallel()
	from, to := startTwoNodes(t)
	source := from.newVM("vm1", from.node)
	target := to.attachTarget(source, "target")
	from.waitForFlows(to.node)
	from.must(from.StopController(0, syscall.SIGKILL))
	from.assertTrafficFollows(from.bootGuestOnline(source), target)
}

// TestSwitchoverSoonAfterArrival moves a guest again while OVN before 24.03.8 is still announcing its first arrival.
func TestSwitchoverSoonAfterArrival(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	home, away := startTwoNodes(t)
	first := home.newVM("vm1", home.node)
	g := home.bootGuestOnline(first)
	home.waitForVMAddress(first, podnet.StateBound, first.addr)
	second := moveGuest(g, first, home, away, "second")
	home.deleteLauncher(first, corev1.PodSucceeded)
	away.markMigrationCompleted(second)
	away.waitForVMAddress(second, podnet.StateBound, second.addr)
	away.waitForFlows(away.node)

	third := home.attachTarget(second, "third")
	away.waitForFlows(away.node)
	away.must(away.StopController(0, syscall.SIGKILL))
	away.assertTrafficFollows(g, third)
}

// assertTrafficFollows moves a guest away from this node, which must not attract its traffic afterwards.
func (h worldNode) assertTrafficFollows(g *lab.Guest, target *vm) {
	h.t.Helper()
	m, err := g.PrepareMigration(h.t.Context(), h.Lab, target.netns, target.call.IfName)
	h.must(err)
	announced, err := m.Move()
	h.must(err)
	worldNode{h.world, target.node}.waitForMACLearned(g.MAC)
	assertNotDiverted := h.watchMACStaysAway(g.MAC)
	<-announced
	pings := h.startPings(g.Netns, h.Lab.Phys.Gateway)
	h.waitForPingReplies("from the guest", pings, 400) // These outlast the delay of an announcement.
	h.must(pings.Stop())
	assertNotDiverted()
}
