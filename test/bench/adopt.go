// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const (
	// Guests adopt their addresses on the network lan, and request them by annotation on the network plain.
	adoptRanges = `
- {network: lan, range: 10.1.192.10-10.1.192.29, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [default], adopt: true}
- {network: plain, range: 10.1.192.30-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [default]}`
	// These are the first host numbers of the guests of each kind.
	firstAdopted, firstAnnotated, firstBridged = 10, 30, 50
	// echoInterval is the time between the echo requests of a guest.
	echoInterval = 20 * time.Millisecond
)

// adoption is an installation with two networks without a DHCP server. Guests can adopt addresses only on the first.
type adoption struct {
	*installation
	open, plain site.Network
}

// guestStart holds the times of the starts of some VMs.
type guestStart struct {
	add, ping times.Times
	// lost is how many of the guests got no reply to their first echo request.
	lost int
}

// pingResult says how long a guest waited for its first reply, and whether that was the reply to its first request.
type pingResult struct {
	took    time.Duration
	isFirst bool
}

// adoptionTimes holds the times of each kind of start.
type adoptionTimes struct {
	first, later, annotated guestStart
	bridged                 times.Times
}

// adopt measures how long a guest with a static address waits for its first reply, at its first start and at a later one.
func (b *bench) adopt(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN and two nodes")
	s, err := b.install(ctx, 2, "--static-ranges", adoptRanges)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, fmt.Errorf("timed out after %v", stepTimeout))
	defer cancel()
	a := adoption{installation: s, open: s.LAN(), plain: s.LAN()}
	a.plain.Name = "plain"
	a.plain.Config["name"] = a.plain.Name
	for _, network := range []site.Network{a.open, a.plain} {
		network.Config["ipam"] = podnet.IPAM{Type: podnet.IPAMTypeDHCP, IPv4: podnet.IPv4Static}
		if err := a.PutNetwork(network); err != nil {
			return err
		}
	}
	guests := b.sized(11, 1)
	progress("%d guests start twice, beside as many with an annotation and on a Linux bridge", guests)
	var took adoptionTimes
	for i := range guests {
		if err := a.startOneOfEachKind(ctx, i, &took); err != nil {
			return err
		}
	}
	return took.table().print()
}

func (took adoptionTimes) table() *table {
	const onBridge, withAnnotation = "on a Linux bridge", "with an annotated address"
	first, later, annotated := took.first.ping, took.later.ping, took.annotated.ping
	t := &table{title: "Guests that adopt their static address: the Kubernetes API, two nodes, OVN"}
	t.add(
		latency("first ARP → answered ping, first start", first, onBridge, took.bridged),
		latency("first ARP → answered ping, later start", later, withAnnotation, annotated).atMost(2),
		row{figure: "later starts that lose their first ping", got: fmt.Sprintf("%d of %d", took.later.lost, len(later))}.withGoal(judged("none", took.later.lost == 0)),
		latency("ADD, first start", took.first.add, withAnnotation, took.annotated.add),
		latency("ADD, later start", took.later.add, withAnnotation, took.annotated.add),
	)
	return t
}

// startOneOfEachKind starts the i-th guest of each kind, one after the other, and adds their times to took.
func (a adoption) startOneOfEachKind(ctx context.Context, i int, took *adoptionTimes) error {
	imported := importedMachine(a.open, firstAdopted+i)
	for node, start := range []*guestStart{&took.first, &took.later} {
		if err := a.runVM(ctx, imported, node, start); err != nil {
			return err
		}
	}
	annotated := importedMachine(a.plain, firstAnnotated+i)
	request := fmt.Sprintf(`{%q: "%s"}`, a.plain.Name, a.Lab.Phys.Host(byte(annotated.host)))
	annotated.Annotations = map[string]string{"ovn-dhcp-ipam/static-addresses": request}
	if err := a.runVM(ctx, annotated, 1, &took.annotated); err != nil {
		return err
	}
	bridged, err := a.runOnBridge(ctx, firstBridged+i)
	took.bridged = append(took.bridged, bridged.took)
	return err
}

// staticMachine is a VM whose guest has a static address.
type staticMachine struct {
	*kubevirt.Machine
	network site.Network
	// host is the host number of the address.
	host int
}

// importedMachine returns a VM whose NIC has a MAC address of VMware's, as after an import.
func importedMachine(network site.Network, host int) staticMachine {
	machine := kubevirt.New("default", fmt.Sprint("imported", host), network.Name)
	machine.NICs[0].MAC = vmwareMAC(host).String()
	return staticMachine{Machine: machine, network: network, host: host}
}

func vmwareMAC(host int) net.HardwareAddr {
	return net.HardwareAddr{0x00, 0x50, 0x56, 0, 0, byte(host)}
}

// runVM starts a VM on a node, adds its times to start, and stops it.
func (a adoption) runVM(ctx context.Context, machine staticMachine, node int, start *guestStart) error {
	pod := machine.Start(a.Lab.Nodes[node].Name)
	if err := a.PutPod(pod); err != nil {
		return err
	}
	netns := fmt.Sprint(machine.Name, "-", node)
	if _, err := a.Lab.AddNetns(netns); err != nil {
		return err
	}
	call := a.Attach("ADD", pod, machine.network, netns)
	began := time.Now()
	if _, err := a.CNI(ctx, node, call); err != nil {
		return err
	}
	start.add = append(start.add, time.Since(began))
	ping, err := a.bootGuest(ctx, netns, call.IfName, machine.host)
	if err != nil {
		return err
	}
	start.ping = append(start.ping, ping.took)
	if !ping.isFirst {
		start.lost++
	}
	call.Command = "DEL"
	if _, err := a.CNI(ctx, node, call); err != nil {
		return err
	}
	return a.Delete("pod", pod.Namespace, pod.Name)
}

// runOnBridge boots a guest whose pod is plugged into the Linux bridge of the physical network.
func (a adoption) runOnBridge(ctx context.Context, host int) (pingResult, error) {
	const ifname = "net1"
	name := fmt.Sprint("bridged", host)
	if _, err := a.Lab.AddNetns(name); err != nil {
		return pingResult{}, err
	}
	for _, cmd := range []*exec.Cmd{
		a.Lab.InPhys(ctx, "ip", "link", "add", name, "type", "veth", "peer", "name", ifname, "netns", a.Lab.NetnsPath(name)),
		a.Lab.InPhys(ctx, "ip", "link", "set", name, "master", a.Lab.Phys.Bridge, "up"),
		a.Lab.InNetns(ctx, name, "ip", "link", "set", ifname, "up"),
	} {
		if out, err := cmd.CombinedOutput(); err != nil {
			return pingResult{}, fmt.Errorf("%s: %w: %s", cmd, err, out)
		}
	}
	return a.bootGuest(ctx, name, ifname, host)
}

// bootGuest adds a guest with a static address to a pod, and returns how long its first ping of the gateway takes.
func (a adoption) bootGuest(ctx context.Context, pod, ifname string, host int) (pingResult, error) {
	g, err := a.Lab.AddGuest(ctx, pod, ifname, vmwareMAC(host), pod)
	if err != nil {
		return pingResult{}, err
	}
	if err := g.LinkUp(ctx); err != nil {
		return pingResult{}, err
	}
	addr := netip.PrefixFrom(a.Lab.Phys.Host(byte(host)), a.Lab.Phys.Subnet.Bits())
	if out, err := g.Command(ctx, "ip", "addr", "add", addr.String(), "dev", "eth0").CombinedOutput(); err != nil {
		return pingResult{}, fmt.Errorf("add %s to the guest: %w: %s", addr, err, out)
	}
	// A Linux bridge may notice only after a second that a port has a carrier. A real guest takes longer to boot.
	err = poll.Wait(ctx, func() error {
		return errors.Join(checkForwarding(a.Lab.InNetns(ctx, pod, "bridge", "link")), checkForwarding(a.Lab.InPhys(ctx, "bridge", "link")))
	})
	if err != nil {
		return pingResult{}, err
	}
	return a.firstReply(ctx, g)
}

// checkForwarding runs "bridge link", and returns an error unless all ports forward.
func checkForwarding(cmd *exec.Cmd) error {
	out, err := cmd.CombinedOutput()
	if err != nil || strings.Count(string(out), " state ") != strings.Count(string(out), " state forwarding") {
		return errors.Join(err, fmt.Errorf("a bridge port doesn't forward: %s", out))
	}
	return nil
}

// firstReply sends echo requests from a guest to the gateway, and returns the time until the first reply. The first
// request makes the guest's kernel send its first ARP request, which it repeats every second.
func (a adoption) firstReply(ctx context.Context, g *lab.Guest) (pingResult, error) {
	var conn *icmp.PacketConn
	err := ns.WithNetNSPath(a.Lab.NetnsPath(g.Netns), func(ns.NetNS) (err error) {
		conn, err = icmp.ListenPacket("ip4:icmp", "0.0.0.0")
		return err
	})
	if err != nil {
		return pingResult{}, err
	}
	defer conn.Close()
	began := time.Now()
	for seq := 0; ctx.Err() == nil; seq++ {
		request, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: 1, Seq: seq}}).Marshal(nil)
		if err != nil {
			return pingResult{}, err
		}
		if _, err := conn.WriteTo(request, &net.IPAddr{IP: a.Lab.Phys.Gateway.AsSlice()}); err != nil {
			return pingResult{}, err
		}
		reply, err := readEchoReply(conn)
		if err != nil {
			return pingResult{}, err
		}
		if reply != nil {
			return pingResult{took: time.Since(began), isFirst: reply.Seq == 0}, nil
		}
	}
	return pingResult{}, fmt.Errorf("guest %s gets no reply from the gateway: %w", g.MAC, context.Cause(ctx))
}

// readEchoReply returns the next message if it is an echo reply and comes within echoInterval, and otherwise nil.
func readEchoReply(conn *icmp.PacketConn) (*icmp.Echo, error) {
	if err := conn.SetReadDeadline(time.Now().Add(echoInterval)); err != nil {
		return nil, err
	}
	data := make([]byte, 1500)
	n, _, err := conn.ReadFrom(data)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	message, err := icmp.ParseMessage(ipv4.ICMPTypeEchoReply.Protocol(), data[:n])
	if err != nil || message.Type != ipv4.ICMPTypeEchoReply {
		return nil, err
	}
	return message.Body.(*icmp.Echo), nil
}
