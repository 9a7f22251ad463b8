// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// filteredPort is the attachment of a pod or a guest, with the node's nftables rules and packet sockets.
type filteredPort struct {
	vethPair
	workload string
	mac      net.HardwareAddr
	addr     netip.Addr
}

// filters measures what the node's rules and sockets cost a frame. It ends the node's ovs-vswitchd, whose userspace
// datapath would otherwise get a copy of each frame at the sender's cost. These figures have no goal, because
// only a weaker guard would be cheaper. The goal is that of measureThroughput.
func (s *installation) filters(ctx context.Context, turns int) error {
	ports, err := s.addFilteredPorts(ctx)
	if err != nil {
		return err
	}
	bare, err := addBarePair(ctx, s.Lab)
	if err != nil {
		return err
	}
	const firstProbes = 5 * time.Second // the node's sockets for probing new guests are closed by then
	if err := sleep(ctx, firstProbes); err != nil {
		return err
	}
	if _, err := s.Lab.Kill(s.Lab.Nodes[0].Name + "/ovs-vswitchd"); err != nil {
		return err
	}
	t := table{title: "CPU for a frame through the node's filters and sockets: the costliest of TCP and UDP over IPv4 and IPv6"}
	for _, port := range ports {
		r, err := port.costliestFrame(bare, turns)
		if err != nil {
			return err
		}
		t.add(r)
	}
	return t.print()
}

// addFilteredPorts attaches a workload of each kind to a network with IPv6.
func (s *installation) addFilteredPorts(ctx context.Context) (ports []filteredPort, err error) {
	for i, kind := range []struct {
		workload, answer string
		attach           func(context.Context, site.Network) (filteredPort, error)
	}{
		{"a pod", "", s.addFilteredPod},
		{"a guest", "", s.addFilteredGuest},
		{"a guest that OVN answers", podnet.AnswerOVN, s.addFilteredGuest},
	} {
		network := s.LAN()
		network.Name = fmt.Sprint("filtered", i)
		network.Config["name"] = network.Name
		network.Config["ipam"] = podnet.IPAM{Type: podnet.IPAMTypeDHCP, IPv6: podnet.IPv6SLAAC, Answer: kind.answer}
		if err := s.PutNetwork(network); err != nil {
			return nil, err
		}
		port, err := kind.attach(ctx, network)
		if err != nil {
			return nil, fmt.Errorf("attach %s: %w", kind.workload, err)
		}
		port.workload = kind.workload
		ports = append(ports, port)
	}
	return ports, nil
}

func (s *installation) addFilteredPod(ctx context.Context, network site.Network) (port filteredPort, err error) {
	c := &containers{installation: s, network: network}
	pods, err := c.come(network.Name, 1)
	if err != nil {
		return port, err
	}
	call := s.Attach("ADD", pods[0], network, pods[0].Name)
	r, err := s.CNI(ctx, 0, call)
	if err != nil {
		return port, err
	}
	port.podEnd = vethEnd{call.Netns, call.IfName}
	port.nodeEnd = vethEnd{s.Lab.Nodes[0].Netns(), r.Interfaces[0].Name}
	port.addr, _ = netip.AddrFromSlice(r.IPs[0].Address.IP.To4())
	port.mac, err = net.ParseMAC(r.Interfaces[1].Mac)
	return port, err
}

func (s *installation) addFilteredGuest(ctx context.Context, network site.Network) (port filteredPort, err error) {
	l := &learning{installation: s, network: network}
	g, err := l.guest(ctx, network.Name)
	if err != nil {
		return port, err
	}
	if err := g.Start(ctx); err != nil {
		return port, err
	}
	bound, err := g.Await(ctx, "bound", 1)
	return filteredPort{vethPair: vethPair{g.podEnd, vethEnd{s.Lab.Nodes[0].Netns(), g.device}}, mac: g.MAC, addr: bound.Addr.Addr()}, err
}

// costliestFrame measures each kind of frame, and returns the row with the highest ratio.
func (p filteredPort) costliestFrame(bare vethPair, turns int) (row, error) {
	var costs []frameCost
	for _, kind := range []struct {
		name  string
		frame []byte
	}{
		{"TCP over IPv4", p.frame(unix.IPPROTO_TCP, p.addr)},
		{"UDP over IPv4", p.frame(unix.IPPROTO_UDP, p.addr)},
		{"TCP over IPv6", p.frame(unix.IPPROTO_TCP, podnet.LinkLocal(p.mac))},
		{"UDP over IPv6", p.frame(unix.IPPROTO_UDP, podnet.LinkLocal(p.mac))},
	} {
		cost, err := route{vethPair: p.vethPair, frame: kind.frame}.costBeside(route{vethPair: bare, frame: kind.frame}, turns)
		if err != nil {
			return row{}, fmt.Errorf("%s from %s: %w", kind.name, p.workload, err)
		}
		progress("%s from %s: %.2f × a bare veth pair", kind.name, p.workload, cost.ratio())
		costs = append(costs, cost)
	}
	return slices.MaxFunc(costs, compareRatios).row("a frame from "+p.workload, "a bare veth pair"), nil
}

// frame returns a small packet for a neighbor. Its transport header has only the ports, since no filter reads more of it.
func (p filteredPort) frame(protocol byte, from netip.Addr) []byte {
	const hops = 64
	segment := make([]byte, 64)
	binary.BigEndian.PutUint16(segment, 40000)
	binary.BigEndian.PutUint16(segment[2:], 443)
	neighbor := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	return ether.Encapsulate(p.mac, neighbor, from, from.Next(), protocol, hops, segment)
}
