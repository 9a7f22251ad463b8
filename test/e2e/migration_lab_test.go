//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// policyTraffic are datagrams that a policy and a NetworkQoS apply to. They are sent all the time: from the guest to
// the gateway, and in both directions between the guest and a peer that the policy denies.
type policyTraffic struct {
	guest, gateway, peer *net.UDPConn
	marked, unmarked     atomic.Int64 // datagrams at the gateway, with the DSCP and without it
}

func (w *world) startPolicyTraffic(g *lab.Guest, guest netip.Addr, dscp byte) *policyTraffic {
	w.t.Helper()
	peer := w.Lab.Phys.Host(250)
	w.changePhysAddr("add", netip.PrefixFrom(peer, 32))
	listen := func(path string, addr netip.Addr) (c *net.UDPConn) {
		w.must(ns.WithNetNSPath(path, func(ns.NetNS) (err error) {
			c, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 5002)))
			return err
		}))
		w.t.Cleanup(func() { c.Close() })
		return c
	}
	r := &policyTraffic{guest: listen(w.Lab.NetnsPath(g.Netns), guest), gateway: listen(w.Lab.PhysNetns(), w.Lab.Phys.Gateway), peer: listen(w.Lab.PhysNetns(), peer)}
	raw, err := r.gateway.SyscallConn()
	w.must(err)
	w.must(raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_RECVTOS, 1) }))
	w.must(err)
	go func() {
		for control := make([]byte, unix.CmsgSpace(1)); ; {
			_, n, _, _, err := r.gateway.ReadMsgUDP(nil, control)
			if err != nil {
				return
			}
			if _, tos, _, err := unix.ParseOneSocketControlMessage(control[:n]); err == nil && tos[0] == dscp<<2 {
				r.marked.Add(1)
			} else {
				r.unmarked.Add(1)
			}
		}
	}()
	go func() {
		for ; ; time.Sleep(2 * time.Millisecond) {
			for _, way := range [][2]*net.UDPConn{{r.guest, r.gateway}, {r.guest, r.peer}, {r.peer, r.guest}} {
				if _, err := way[0].WriteTo([]byte("test"), way[1].LocalAddr()); errors.Is(err, net.ErrClosed) {
					return
				}
			}
		}
	}()
	return r
}

// assertRulesHeld waits for datagrams that are sent after the call, and checks that the rules have held since the
// start.
func (w *world) assertRulesHeld(r *policyTraffic) {
	w.t.Helper()
	before := r.marked.Load()
	w.eventually(func() string {
		if now := r.marked.Load(); now < before+100 {
			return fmt.Sprintf("%d datagrams with the DSCP have come since", now-before)
		}
		return ""
	})
	if n := r.unmarked.Load(); n > 0 {
		w.t.Errorf("%d datagrams came without the DSCP, %d with it", n, r.marked.Load())
	}
	for name, c := range map[string]*net.UDPConn{"guest": r.guest, "peer": r.peer} {
		w.must(c.SetReadDeadline(time.Now().Add(100 * time.Millisecond)))
		if _, from, err := c.ReadFrom(make([]byte, 8)); err == nil {
			w.t.Errorf("the %s has got a datagram from %s", name, from)
		}
	}
}

// TestMigration migrates a running guest between two nodes, under policies and beside the pod of a failed
// migration. Connections must stay open, and the guest must keep its lease.
func TestMigration(t *testing.T) {
	testenv.Declare(t, testenv.MainJob, testenv.Fabric, testenv.StartsFirst)
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(hosts, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-hostsfile=" + hosts}}})
	w.apply(policyYAML("gateway", fmt.Sprintf("{podSelector: {}, policyTypes: [Ingress, Egress], ingress: [{from: [{ipBlock: {cidr: %[1]s/32}}]}], egress: [{to: [{ipBlock: {cidr: %[1]s/32}}]}]}", w.Lab.Phys.Gateway)))
	v := w.newVM("vm1", 0)
	g := w.startGuest(v)
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	w.applyQoS("kubevirt.io: virt-launcher", "{dscp: 46}")
	w.eventually(func() string {
		if w.nbctl("--bare", "--columns=action", "list", "QoS") == "" {
			return "the QoS has no row"
		}
		return ""
	})
	w.nbctl("--wait=hv", "sync")
	r := w.startPolicyTraffic(g, v.addr.Addr(), 46)
	u := w.startTraffic(g, v)
	nodes := []worldNode{{w, 0}, {w, 1}}
	failed := nodes[1].attachTarget(v, "failed") // remains, as if it still ran
	at := v
	times := 10
	if w.ovnVersion() < "26.03" { // these versions only repeat the test
		times = 3
	}
	for i := range times {
		at = u.migrate(g, at, nodes[i%2], nodes[(i+1)%2], fmt.Sprint("target", i+1))
		w.assertRulesHeld(r)
	}
	u.stopAndAssertLeaseKept()
	nodes[1].deleteLauncher(failed, corev1.PodFailed)
	w.must(g.Renew())
	w.waitForDHCPEvent(g, v.addr, "renew", 1)
	w.waitForSinglePort(at)
	// The server gives the guest another address. Its new port must follow.
	at.addr = netip.PrefixFrom(w.Lab.Phys.Host(77), v.addr.Bits())
	w.must(w.Lab.DHCP.Stop())
	w.must(os.WriteFile(hosts, fmt.Appendf(nil, "%s,%s\n", v.mac, at.addr.Addr()), 0o644))
	w.must(w.Lab.DHCP.Start(t.Context()))
	w.must(g.Renew())
	w.waitForDHCPEvent(g, at.addr, "bound", 2)
	w.waitForSinglePort(at)
}

// TestMigrationToAnotherCluster migrates guests to a cluster that knows only their MAC addresses. The clusters share
// nothing but the physical network. A guest must keep its connections, although the cluster doesn't know the client
// identifier of its lease. Where guests choose their addresses, one without a lease must keep its address.
func TestMigrationToAnotherCluster(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	a := newWorld(t, site.Options{})
	b := newWorld(t, site.Options{Lab: lab.Options{Beside: a.Lab}})
	v := a.newVM("vm1", 0)
	g := a.addGuest(v)
	v.addr = a.restartDHCPClient(g, 1, duidArgs(1)...)
	a.waitForVMAddress(v, podnet.StateBound, v.addr)
	stream, err := a.Lab.StartStream(t.Context(), g.Netns)
	a.must(err)
	// Anybody who can create pods can claim such a migration, so the gateway's MAC address must be refused.
	gateway := b.openStationIn(a.Lab.PhysNetns(), a.Lab.Phys.Bridge, nil, netip.Addr{}).conn.LocalAddr().String()
	b.assertCallFails(0, b.Attach("ADD", b.putTargetFromOtherCluster("evil", gateway), b.lan, b.addNetns("evil")), 7, "by the gateway")
	said := strings.Count(a.Lab.DHCP.Log(), v.mac.String())
	target := b.attachTargetFromOtherCluster(v)
	if enabled, addresses := b.nbctl("lsp-get-enabled", target.port()), b.nbctl("lsp-get-addresses", target.port()); enabled != "disabled" || addresses != "" {
		t.Errorf("the target's port is %s, with addresses %q", enabled, addresses)
	}
	m, err := g.PrepareMigration(t.Context(), b.Lab, target.netns, target.call.IfName)
	b.must(err)
	if strings.Count(a.Lab.DHCP.Log(), v.mac.String()) != said {
		t.Errorf("the DHCP server has heard of the migration:\n%s", a.Lab.DHCP.Log())
	}
	worldNode{a, 0}.waitForMACLearned(v.mac)
	announced, err := m.Move()
	b.must(err)
	worldNode{b, 0}.waitForMACLearned(v.mac)
	<-announced
	a.waitForStreamData(stream)
	a.must(stream.Close())
	b.waitForSinglePort(target)
	if l := a.lease(v.mac.String()); l == nil || l.Addr != v.addr.Addr() {
		t.Errorf("lease %+v", l)
	}
	// The source's port must go when its pod has completed, even while the pod exists. The controller's
	// TestGuestPortGoesWhenPodCompletes checks in virtual time that this happens at once.
	a.must(a.ChangePod("default", v.pod.Name, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded }))
	a.eventually(func() string {
		return a.nbctl("--bare", "--columns=name", "find", "Logical_Switch_Port", "external_ids:pod=true")
	})

	for _, w := range []*world{a, b} {
		w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
		w.must(w.PutNetwork(w.lan))
	}
	v = a.newVM("vm2", 0)
	g, v.addr = a.addGuest(v), a.hostPrefix(77)
	silence := a.startStaticAddress(g, v.addr)
	defer silence()
	a.waitForVMAddress(v, podnet.StateBound, v.addr)
	target = b.attachTargetFromOtherCluster(v)
	m, err = g.PrepareMigration(t.Context(), b.Lab, target.netns, target.call.IfName)
	b.must(err)
	announced, err = m.Move()
	b.must(err)
	<-announced
	b.waitForVMAddress(target, podnet.StateBound, v.addr)
}

// putTargetFromOtherCluster creates the pod that a machine is to migrate to from another cluster.
func (w *world) putTargetFromOtherCluster(vm, mac string) *corev1.Pod {
	w.t.Helper()
	m := w.machineOnLAN(vm)
	m.NICs[0].MAC = mac
	pod := m.Target("", w.Lab.Nodes[0].Name)
	w.must(w.PutPod(pod))
	return pod
}

// attachTargetFromOtherCluster attaches the pod that a machine is to migrate to from another cluster.
func (w *world) attachTargetFromOtherCluster(v *vm) *vm {
	w.t.Helper()
	target := &vm{pod: w.putTargetFromOtherCluster(podnet.VMName(v.pod), v.mac.String()), mac: v.mac, addr: v.addr}
	target.netns = w.addNetns(target.pod.Name)
	target.call = w.Attach("ADD", target.pod, w.lan, target.netns)
	if r := w.callCNI(0, target.call); len(r.IPs) != 0 || r.Interfaces[1].Mac != v.mac.String() {
		w.t.Errorf("result %+v", r)
	}
	w.must(w.ChangePod(target.pod.Namespace, target.pod.Name, kubevirt.MarkScheduled))
	return target
}

// TestMigrationBetweenZones migrates a guest to a node in another OVN zone, and back.
func TestMigrationBetweenZones(t *testing.T) {
	testenv.Declare(t, testenv.Fabric)
	t.Parallel()
	a, b := startTwoZones(t)
	v := a.newVM("vm1", 0)
	g := a.startGuest(v)
	a.waitForDHCPEvent(g, v.addr, "bound", 1)
	u := a.startTraffic(g, v)
	there := u.migrate(g, v, a, b, "there")
	back := u.migrate(g, there, b, a, "back")
	u.stopAndAssertLeaseKept()
	a.waitForSinglePort(back)
}

// TestMigrationByQEMU has QEMU migrate an emulated machine, which announces itself on the target.
func TestMigrationByQEMU(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	v := w.newVM("vm1", 0)
	g, err := w.Lab.AddMachine(t.Context(), v.netns, v.call.IfName, v.mac, "guest")
	w.must(err)
	w.must(g.Start(t.Context()))
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	from, to := worldNode{w, 0}, worldNode{w, 1}
	target := to.attachTarget(v, "target")
	p := w.startPings("", v.addr.Addr())
	from.waitForMACLearned(v.mac)
	began := time.Now()
	w.must(g.MigrateMachine(t.Context(), target.netns, target.call.IfName))
	t.Logf("QEMU took %v", time.Since(began).Round(time.Millisecond))
	to.waitForMACLearned(v.mac)
	w.waitForPingReplies("to the machine", p, 100)
	w.must(p.Stop())
	to.markMigrationCompleted(target)
	from.deleteLauncher(v, corev1.PodSucceeded)
	w.waitForSinglePort(target)
}
