// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestConnectionsSurviveMigration migrates a guest with silent TCP connections under each kind of policy. Its peers are a
// host outside the cluster, and a pod that is isolated itself.
func TestConnectionsSurviveMigration(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	w := newConnectedGuest(t)
	silent := w.connectAll()
	w.migrateUnder("Ingress, Egress")
	w.assertUDPResumesAndCloseArrives()
	w.assertAllCarryData("after two migrations in silence", silent)
	w.migrateUnder("Egress")
	w.assertAllCarryData("after a third migration", silent)
	resumed := w.migrateUnder("Ingress")

	later := w.outside.connect(w.guest, guestPort)
	w.apply(policyYAML("vm", "{"+selectVMs+", policyTypes: [Ingress]}"))
	w.waitForStall("a connection from after the migration, without its rule", later)
	w.apply(policyYAML("vm", "{"+selectVMs+", policyTypes: [Ingress, Egress]}"))
	for name, c := range resumed {
		w.waitForStall(name+", under a policy that denies all", c)
	}
	w.assertMatchesParsed()
}

// TestMigrationRevivesCutConnection pins a risk that docs/reference/risks.md names, and its remedy: a connection that
// the removal of an ingress rule has cut carries data again after a migration, unless egress is denied too.
func TestMigrationRevivesCutConnection(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newConnectedGuest(t)
	w.applyGuestPolicy("Ingress")
	w.guest.waitForIsolation(w.outside, false)
	c := w.outside.connect(w.guest, guestPort)
	idle := w.outside.connect(w.guest, guestPort) // It sends only at the end, when c may be waiting to retransmit.
	w.must(c.exchange(waitTimeout))
	w.apply(policyYAML("vm", "{"+selectVMs+", policyTypes: [Ingress]}"))
	w.waitForStall("a connection without its rule", c)

	w.migrateAndRestartController()
	if err := c.exchange(waitTimeout); err != nil {
		t.Fatalf("the connection stays cut after a migration, so the manual is out of date: %v", err)
	}
	if !w.outside.isSYNDropped(0, w.guest, guestPort) {
		t.Error("a new connection opens without a rule")
	}

	w.apply(policyYAML("vm", "{"+selectVMs+", policyTypes: [Ingress, Egress]}"))
	w.waitForStall("a connection under a policy that denies all", c)
	w.migrateAndRestartController()
	if idle.exchange(3*time.Second) == nil {
		t.Error("a connection carries data after a migration, although both directions are denied")
	}
}

// TestForgedRepliesEndAfterMigration checks that segments which only look like replies stop passing some time after a
// migration, and that the connections from before the migration outlast that time. The test moves the arrival into the past.
func TestForgedRepliesEndAfterMigration(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	w := newConnectedGuest(t)
	w.guest.waitForIsolation(w.outside, true)
	connections := w.connectAll()
	silent := w.outside.connect(w.guest, guestPort)
	w.migrateAndRestartController()
	w.assertAllCarryData("after the migration", connections)
	w.waitForForgedReplies("soon after the migration", true)

	w.endPickingUp(w.running.vm, connections)
	w.waitForForgedReplies("long after the migration", false)
	w.assertAllCarryData("long after the migration", connections)
	if err := silent.exchange(waitTimeout); err != nil {
		t.Errorf("a connection that has been silent until its client sends: %v", err)
	}

	w.apply(policyYAML("vm", "{"+selectVMs+", policyTypes: [Ingress]}"))
	w.guest.waitForIsolation(w.outside, false)
	w.waitForForgedSegment("under a policy for one direction", w.outside, w.guest, false)
	w.assertMatchesParsed()
}

// endPickingUp moves the arrival of the only migrated VM into the past, and waits until its port picks up no more connections.
// The connections must carry data meanwhile.
func (w *connectedGuest) endPickingUp(v *vm, connections map[string]tcpConnection) {
	w.t.Helper()
	port := podnet.PortName("default/lan", v.pod.Namespace, v.pod.Name)
	arrived := time.Now().Add(-policy.PickUpTime + 3*time.Second).UTC().Format(time.RFC3339)
	w.eventually(func() string {
		// The controller owns the row, so a write that it has already begun, as for a new address, puts the real time back.
		w.nbctl("set", "Logical_Switch_Port", port, fmt.Sprintf("external_ids:ovn-dhcp-ipam/arrived=%q", arrived))
		w.assertAllCarryData("while the time runs out", connections)
		if w.nbctl("--bare", "--columns=name", "find", "Port_Group", "external_ids:type=migrated") != "" {
			return "the port still picks up connections"
		}
		return ""
	})
}

// waitForForgedReplies waits until the forged replies of the guest reach the outside host in both versions of IP, or don't.
func (w *connectedGuest) waitForForgedReplies(when string, arrives bool) {
	w.t.Helper()
	w.waitForForgedSegment(when, w.guest, w.outside, arrives)
	w.waitForForgedSegment(when, w.guest6, w.outside6, arrives)
}

// waitForForgedSegment sends segments with ACK from guestPort until one arrives, or until one doesn't. Each goes to a
// new port, so that it has no conntrack entry.
func (w *connectedGuest) waitForForgedSegment(when string, from, to socketHost, arrives bool) {
	w.t.Helper()
	var raw *net.IPConn
	w.must(to.inNetns(func() (err error) {
		raw, err = net.ListenIP("ip:tcp", &net.IPAddr{IP: to.addr.AsSlice()})
		return err
	}))
	defer raw.Close()
	w.eventually(func() string {
		const ack = 0x10
		w.forged++
		port := closedPort + 100 + w.forged
		from.sendSegment(guestPort, to, port, ack)
		w.must(raw.SetReadDeadline(time.Now().Add(time.Second)))
		segment := make([]byte, 1500)
		var err error
		for err == nil && binary.BigEndian.Uint16(segment[2:]) != port {
			_, _, err = raw.ReadFrom(segment)
		}
		if (err == nil) != arrives {
			return fmt.Sprintf("%s: a forged reply from the %s at %s arrives: %v", when, from.name, from.addr, !arrives)
		}
		return ""
	})
}

const (
	selectVMs   = "podSelector: {matchLabels: {kubevirt.io: virt-launcher}}"
	selectPeers = "podSelector: {matchLabels: {app: peer}}"
)

// connectedGuest is a world with a guest under a policy, and with its peers. Each has an IPv4 and an IPv6 address.
type connectedGuest struct {
	*world
	running                 *dualGuest
	migrations              int
	forged                  uint16 // the number of forged segments
	guest, outside, peer    socketHost
	guest6, outside6, peer6 socketHost
}

func newConnectedGuest(t *testing.T) *connectedGuest {
	w := &connectedGuest{world: newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: routerAdvertisementArgs}})}
	w.setIPAM(podnet.IPAM{IPv6: podnet.IPv6Auto})
	router := netip.MustParsePrefix("2001:db8:1::1/64")
	w.outside = w.outsideSockets()
	w.outside6 = w.outside.at(router.Addr())
	w.applyGuestPolicy("Ingress, Egress")
	w.apply(policyYAML("peer", fmt.Sprintf("{%s, ingress: [{from: [{%s}], ports: [{port: %d}]}], egress: [{to: [{%[2]s}]}]}", selectPeers, selectVMs, peerPort)))

	pod := w.Pod("default", "peer", 0, "uid-peer")
	pod.Labels = map[string]string{"app": "peer"}
	pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{Name: "db", ContainerPort: peerPort}}
	peer := w.attachDualPod(pod)
	machine := w.machineOnLAN("vm1")
	machine.Ports = []corev1.ContainerPort{{Name: "web", ContainerPort: guestPort}}
	w.running = w.bootDualGuest(w.startVM(machine, 0), "vm1")
	w.changePhysAddr("add", router)
	w.waitForGuestIPv6(w.running, 1)
	w.waitForPodIPv6(peer, router.Masked().String())

	w.peer = socketHost{w.world, "pod", w.Lab.NetnsPath(peer.netns), peer.addr}
	w.peer6 = w.peer.at(peer.addrIn(router.Masked().String()).Addr())
	w.guest = socketHost{w.world, "guest", w.Lab.NetnsPath(w.running.Netns), w.running.vm.addr.Addr()}
	w.guest6 = w.guest.at(w.guestAddrs6(w.running)[0].Addr())
	return w
}

// applyGuestPolicy allows the outside host by its addresses and the ports' numbers, and the pod by its label and their names.
func (w *connectedGuest) applyGuestPolicy(types string) {
	blocks := fmt.Sprintf(`{ipBlock: {cidr: %s/32}}, {ipBlock: {cidr: "%s/128"}}`, w.outside.addr, w.outside6.addr)
	ingress := fmt.Sprintf("{from: [%s], ports: [{port: %d, endPort: %d}]}, {from: [{%s}], ports: [{port: web}]}", blocks, guestPort-3, guestPort+3, selectPeers)
	egress := fmt.Sprintf("{to: [%s], ports: [{port: %d}, {protocol: UDP}]}, {to: [{%s}], ports: [{port: db}]}", blocks, peerPort, selectPeers)
	w.apply(policyYAML("vm", fmt.Sprintf("{%s, policyTypes: [%s], ingress: [%s], egress: [%s]}", selectVMs, types, ingress, egress)))
}

// migrateUnder checks a migration under a policy with these policyTypes, and returns the connections that it has opened.
func (w *connectedGuest) migrateUnder(types string) map[string]tcpConnection {
	w.t.Helper()
	deniesIngress, deniesEgress := types != "Egress", types != "Ingress"
	w.applyGuestPolicy(types)
	w.outside.waitForIsolation(w.guest, deniesIngress)
	w.guest.waitForIsolation(w.outside, deniesEgress)
	connections := w.connectAll()
	w.migrateAndRestartController()
	w.assertAllCarryData("policyTypes "+types, connections)
	if deniesIngress {
		w.outside.assertStraySegmentsOpenNothing(peerPort, w.guest, closedPort)
		w.outside6.assertStraySegmentsOpenNothing(peerPort, w.guest6, closedPort)
	}
	if deniesEgress {
		w.guest.assertStraySegmentsOpenNothing(guestPort, w.outside, closedPort)
		w.guest6.assertStraySegmentsOpenNothing(guestPort, w.outside6, closedPort)
	}
	return connections
}

// migrateAndRestartController moves the guest to the other node, and starts a controller that has never seen the source pod.
func (w *connectedGuest) migrateAndRestartController() {
	w.t.Helper()
	source := w.running.vm
	from, to := worldNode{w.world, source.node}, worldNode{w.world, 1 - source.node}
	w.running.vm = migrate(w.running.Guest, source, from, to, fmt.Sprint("target", w.migrations))
	w.must(w.StopController(w.migrations, syscall.SIGTERM))
	w.must(w.StartController())
	// A successful ADD shows that the new controller is at work.
	w.callCNI(to.node, w.prepareAdd(w.podWithStaticAddresses("default", fmt.Sprint("later", w.migrations), to.node, "", ""), w.lan))
	w.migrations++
}

// connectAll opens connections from and to each address of the guest's peers.
func (w *connectedGuest) connectAll() map[string]tcpConnection {
	w.t.Helper()
	connections := map[string]tcpConnection{}
	for other, guest := range map[socketHost]socketHost{w.outside: w.guest, w.peer: w.guest, w.outside6: w.guest6, w.peer6: w.guest6} {
		maps.Copy(connections, other.connectTwice(guest, guestPort))
		maps.Copy(connections, guest.connectTwice(other, peerPort))
	}
	return connections
}

func (w *connectedGuest) assertAllCarryData(when string, connections map[string]tcpConnection) {
	w.t.Helper()
	for name, c := range connections {
		if err := c.exchange(waitTimeout); err != nil {
			w.t.Fatalf("%s: %s: %v", when, name, err)
		}
	}
}

// assertUDPResumesAndCloseArrives migrates the guest, and checks what may have to wait until the guest sends: a UDP reply,
// and a FIN that is the first segment on the new node.
func (w *connectedGuest) assertUDPResumesAndCloseArrives() {
	w.t.Helper()
	c := w.guest.connect(w.outside, peerPort)
	client, server := w.guest.listenUDP(guestPort), w.outside.listenUDP(peerPort)
	w.waitForDatagram("a request", client, server, true)
	w.migrateAndRestartController()
	w.waitForDatagram("a reply after the migration", server, client, false)
	w.waitForDatagram("a further request", client, server, true)
	w.waitForDatagram("the reply to a further request", server, client, true)

	isClosedWithin := func(timeout time.Duration) bool {
		w.must(c.first.SetReadDeadline(time.Now().Add(timeout)))
		_, err := c.first.Read(make([]byte, 1))
		return err == io.EOF
	}
	w.must(c.second.(*net.TCPConn).CloseWrite())
	w.t.Logf("a FIN arrives as the first segment: %v", isClosedWithin(3*time.Second))
	_, err := c.first.Write([]byte("request"))
	w.must(err)
	if !isClosedWithin(waitTimeout) {
		w.t.Error("the server's FIN doesn't arrive, although the guest has sent again")
	}
}

// connectTwice opens a connection on which the client will send first, and one on which the server will.
func (h socketHost) connectTwice(server socketHost, port uint16) map[string]tcpConnection {
	h.t.Helper()
	name := fmt.Sprintf("the connection from the %s to the %s at %s", h.name, server.name, server.addr)
	return map[string]tcpConnection{
		name + " on which the client sends first": h.connect(server, port),
		name + " on which the server sends first": h.connect(server, port).reversed(),
	}
}

// assertStraySegmentsOpenNothing checks that a forbidden SYN is still dropped after a segment that looks like a part of an
// allowed connection, and after the RST with which the server answers such a segment. It uses two ports of the server.
func (h socketHost) assertStraySegmentsOpenNothing(from uint16, server socketHost, to uint16) {
	h.t.Helper()
	const ack, rst = 0x10, 0x04
	h.sendSegment(from, server, to, ack)
	if !h.isSYNDropped(from, server, to) {
		h.t.Errorf("after an ACK, the %s reaches port %d of the %s", h.name, to, server.name)
	}
	server.sendSegment(to+1, h, from, rst)
	if !h.isSYNDropped(from, server, to+1) {
		h.t.Errorf("after a RST, the %s reaches port %d of the %s", h.name, to+1, server.name)
	}
}
