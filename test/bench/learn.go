// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// learnChanges is how often each guest changes its address, which it may do six times a minute.
const learnChanges = 5

// learning is an installation that learns its guests' addresses.
type learning struct {
	*installation
	nb      *northbound
	network site.Network
	// got is the time from an ACK until the port has the address. heard is the same from a
	// gratuitous ARP that OVN hears.
	got, heard times.Times
	// bare is the time of one patch of a pod plus that of one change of a bare port.
	bare times.Times
}

// learn measures how long OVN's database takes to follow a guest.
func (b *bench) learn(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	s, err := b.install(ctx, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	nb, err := dialNorthbound(ctx, s.Lab.NB)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, nb.close()) }()
	l := &learning{installation: s, nb: nb, network: s.LAN()}
	if err := l.measure(ctx, b.sized(6, 1), b.sized(2, 1)); err != nil {
		return err
	}
	t := table{title: "Guests that change their address: the Kubernetes API, one node, OVN, a DHCP server"}
	const yardstick = "a pod patched and a bare port changed"
	t.add(
		latency("ACK → address in the port", l.got, yardstick, l.bare).atMost(2),
		latency("gratuitous ARP → address in the port", l.heard, yardstick, l.bare).atMost(15),
	)
	return t.print()
}

// measure starts that many guests which lease their addresses, and that many which choose them.
func (l *learning) measure(ctx context.Context, leasing, choosing int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, fmt.Errorf("not done within %v", stepTimeout))
	defer cancel()
	l.network.Config["learn"] = podnet.LearnAll
	// So that the first lease of a guest changes its address, too.
	l.network.Config["ipam"] = podnet.IPAM{Type: podnet.IPAMTypeDHCP, GuestClientID: podnet.GuestClientIDMAC}
	if err := l.PutNetwork(l.network); err != nil {
		return err
	}
	if _, err := l.nb.ports.await(ctx, podnet.LocalnetPortName("lan"), logicalPort.exists); err != nil {
		return err
	}
	if err := l.nb.find(ctx, podnet.SwitchName("lan")); err != nil {
		return err
	}
	progress("%d changes by DHCP, and %d by ARP", leasing*learnChanges, choosing*learnChanges)
	for i := range leasing {
		g, err := l.guest(ctx, fmt.Sprint("dhcp", i))
		if err != nil {
			return err
		}
		if err := l.lease(ctx, g); err != nil {
			return err
		}
	}
	for i := range choosing {
		g, err := l.guest(ctx, fmt.Sprint("arp", i))
		if err != nil {
			return err
		}
		if err := l.choose(ctx, g, i); err != nil {
			return err
		}
	}
	return nil
}

// benchGuest is the guest of a virtual machine.
type benchGuest struct {
	*lab.Guest
	pod    *corev1.Pod
	port   string // name of its logical port
	device string // the node's end of its interface
	podEnd vethEnd
	call   site.Call
	took   time.Duration // by the ADD
}

// has returns a condition: the port has the guest's MAC address and addr.
func (g benchGuest) has(addr netip.Addr) func(logicalPort) bool {
	return func(p logicalPort) bool { return p.has(g.MAC.String() + " " + addr.String()) }
}

// guest adds a virtual machine whose guest has no DHCP client.
func (l *learning) guest(ctx context.Context, name string) (benchGuest, error) {
	return l.guestOf(ctx, kubevirt.New("default", name, l.network.Name))
}

func (l *learning) guestOf(ctx context.Context, machine *kubevirt.Machine) (g benchGuest, err error) {
	name := machine.Name
	pod := machine.Start(l.Lab.Nodes[0].Name)
	if err := l.PutPod(pod); err != nil {
		return g, err
	}
	netns := "sandbox-" + name
	if _, err := l.Lab.AddNetns(netns); err != nil {
		return g, err
	}
	g.call = l.Attach("ADD", pod, l.network, netns)
	began := time.Now()
	r, err := l.CNI(ctx, 0, g.call)
	g.took = time.Since(began)
	if err != nil {
		return g, err
	}
	if len(r.Interfaces) != 2 {
		return g, fmt.Errorf("result without both ends of a pair: %v", r)
	}
	mac, err := net.ParseMAC(r.Interfaces[1].Mac)
	if err != nil {
		return g, err
	}
	g.pod = pod
	g.device = r.Interfaces[0].Name
	g.podEnd = vethEnd{l.Lab.NetnsPath(netns), kubevirt.LinksOf(machine.Interface("nic1")).Port}
	g.port = podnet.PortName("default/lan", pod.Namespace, pod.Name)
	if g.Guest, err = l.Lab.AddGuest(ctx, netns, machine.Interface("nic1"), mac, name); err != nil {
		return g, err
	}
	return g, g.LinkUp(ctx)
}

// lease gets a guest one address after the other, each with another client identifier. The guest releases each lease
// before it asks for the next. Otherwise the node would take it for a guest with two DHCP clients, and leave the port alone
// until it has checked by ARP that the first address is gone.
func (l *learning) lease(ctx context.Context, g benchGuest) (err error) {
	link, err := dhcp.OpenLink(l.Lab.NetnsPath(g.Netns), "eth0")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, link.Close()) }()
	var previous netip.Prefix
	for n := range learnChanges {
		// Unless the guest asks for another address, the server offers the one that was just released.
		cfg := dhcp.Config{HardwareAddr: g.MAC, ClientID: []byte{255, g.MAC[4], g.MAC[5], byte(n)}, RequestedAddr: l.Lab.Phys.Host(byte(100 + len(l.bare)))}
		lease, err := dhcp.Acquire(ctx, link, cfg)
		if err != nil {
			return err
		}
		acked := time.Now()
		seen, err := l.nb.ports.await(ctx, g.port, g.has(lease.Addr.Addr()))
		if err != nil {
			return err
		}
		if lease.Addr != previous { // the server offers the same address again if another client has the requested one
			l.got = append(l.got, seen.at.Sub(acked))
		}
		previous = lease.Addr
		if err := l.awaitNode(ctx, g, lease.Addr); err != nil {
			return err
		}
		if err := l.yardstick(ctx, g); err != nil {
			return err
		}
		// The next lease does not depend on this RELEASE, which a busy machine may not confirm in time.
		if err := dhcp.Release(ctx, link, lease); err != nil && !errors.Is(err, dhcp.ErrUnconfirmed) {
			return err
		}
	}
	return nil
}

// choose has the i-th guest choose one address after the other. The port is open at first. Later it
// is pinned to the former address until the guest announces another one. That announcement isn't
// measured, since Open vSwitch keeps dropping what it has just dropped for a while.
func (l *learning) choose(ctx context.Context, g benchGuest, i int) error {
	var conn *packet.Conn
	err := ns.WithNetNSPath(l.Lab.NetnsPath(g.Netns), func(ns.NetNS) error {
		ifi, err := net.InterfaceByName("eth0")
		if err == nil {
			conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ARP, nil)
		}
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	// Each change takes the node two seconds, most of them before the port is open.
	for n := range learnChanges {
		chosen := l.Lab.Phys.Host(byte(2 + i*learnChanges + n))
		if n > 0 {
			if err := announce(conn, g.MAC, l.Lab.Phys.Host(250)); err != nil {
				return err
			}
		}
		if err := l.awaitOpen(ctx, g); err != nil {
			return err
		}
		if err := l.awaitOVN(ctx); err != nil {
			return err
		}
		took, err := l.heardOf(ctx, conn, g, chosen)
		if err != nil {
			return err
		}
		l.heard = append(l.heard, took)
		// When the node also has the address, the next announcement opens the port again.
		if err := l.awaitNode(ctx, g, netip.PrefixFrom(chosen, l.Lab.Phys.Subnet.Bits())); err != nil {
			return err
		}
	}
	return nil
}

// awaitNode waits until the node has written a guest's address to Open vSwitch.
func (l *learning) awaitNode(ctx context.Context, g benchGuest, addr netip.Prefix) error {
	_, err := l.Lab.Nodes[0].Vsctl(ctx, "wait-until", "Interface", g.device, fmt.Sprintf("external_ids:ip_addresses=%q", addr))
	return err
}

// awaitOVN waits until the node has the flows for all that is in the northbound database.
func (l *learning) awaitOVN(ctx context.Context) error {
	_, err := l.Lab.Nbctl(ctx, "--wait=hv", "sync")
	return err
}

// awaitOpen waits until a guest's port admits any address. Builds for BASE may write the MAC address alone for that.
func (l *learning) awaitOpen(ctx context.Context, g benchGuest) error {
	open := fmt.Sprintf("port_security{<=}[%q,%q]", g.MAC, g.MAC.String()+" 0.0.0.0/0")
	_, err := l.Lab.Nbctl(ctx, "wait-until", "Logical_Switch_Port", g.port, open)
	return err
}

// heardOf announces an address, and again every second, as guests do that get no answer. It
// returns how long after the first announcement the port has the address.
func (l *learning) heardOf(ctx context.Context, conn *packet.Conn, g benchGuest, chosen netip.Addr) (time.Duration, error) {
	for began := time.Now(); ; {
		if err := announce(conn, g.MAC, chosen); err != nil {
			return 0, err
		}
		second, cancel := context.WithTimeout(ctx, time.Second)
		seen, err := l.nb.ports.await(second, g.port, g.has(chosen))
		cancel()
		if err == nil || ctx.Err() != nil || time.Since(began) > time.Minute {
			return seen.at.Sub(began), err
		}
	}
}

// announce sends a gratuitous ARP request.
func announce(conn *packet.Conn, mac net.HardwareAddr, addr netip.Addr) error {
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	frame := slices.Concat(broadcast, mac, []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1}, mac, addr.AsSlice(), make([]byte, 6), addr.AsSlice())
	_, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: broadcast})
	return err
}

// yardstick measures one patch of a guest's pod and one change of a bare port. OVN is idle when each of them begins.
func (l *learning) yardstick(ctx context.Context, g benchGuest) error {
	const mac = "0a:58:00:00:00:01"
	if _, err := l.nb.insert(ctx, bare, mac); err != nil {
		return err
	}
	if err := l.awaitOVN(ctx); err != nil {
		return err
	}
	patched, err := l.patch(ctx, g.pod, fmt.Sprint(len(l.bare)))
	if err != nil {
		return err
	}
	changed, err := l.nb.update(ctx, bare, mac+" 192.0.2.1")
	if err != nil {
		return err
	}
	l.bare = append(l.bare, patched+changed)
	if _, err := l.nb.remove(ctx, bare, logicalPort.gone); err != nil {
		return err
	}
	return l.awaitOVN(ctx)
}

// patch sets an annotation that no daemon reads, and returns how long that took. Like the node daemon, it sends a JSON
// Patch to the pod's status.
func (l *learning) patch(ctx context.Context, pod *corev1.Pod, value string) (time.Duration, error) {
	patch, err := json.Marshal([]map[string]any{{"op": "add", "path": "/metadata/annotations/" + note, "value": value}})
	if err != nil {
		return 0, err
	}
	began := time.Now()
	_, err = l.plane.Client.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
	return time.Since(began), err
}
