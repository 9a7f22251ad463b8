// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package policy

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const (
	group4, group6 = "239.1.2.3", "ff15::123"
	// anyIGMP is the network of a socket for IGMP.
	anyIGMP = "ip4:2"
)

// TestMulticastUnderDeny checks that an isolated pod stays a member of its groups at a switch that snoops, and gets only
// the stream that a policy allows.
func TestMulticastUnderDeny(t *testing.T) {
	onEachRelease(t, func(t *testing.T, s site) {
		p, err := ParsePolicy(object(t, `{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy,
			metadata: {namespace: ns, name: p, annotations: {k8s.v1.cni.cncf.io/policy-for: net}},
			spec: {podSelector: {}, ingress: [{ports: [{protocol: UDP, port: 5000}]}]}}`))
		if err != nil {
			t.Fatal(err)
		}
		s.write([]nbdb.Rows{dualStack.DefaultDeny("ns", Ingress), dualStack.DefaultDeny("ns", Egress), p.Compile(dualStack).rows()})
		s.nbctl("--wait=hv", "sync")
		address := s.acquire("pod1", 60)
		s.startSnooping()
		s.run(s.InNetns(t.Context(), "pod1", "sysctl", "net.ipv6.conf.eth0.disable_ipv6=0"))
		for _, group := range []string{group6, group4} {
			s.run(s.InNetns(t.Context(), "pod1", "ip", "address", "add", group, "dev", "eth0", "autojoin"))
			s.waitForMembership(group)
			for range 3 { // Linux sends two reports by itself, so a later one is the answer to a query
				s.run(s.InPhys(t.Context(), "bridge", "mdb", "del", "dev", s.Phys.Bridge, "port", s.Nodes[0].Name, "grp", group))
				s.waitForMembership(group)
			}
		}
		s.assertOnlyStreamArrives(address)
	})
}

// startSnooping makes the physical network send frequent queries, and forward a group only to its members.
func (s site) startSnooping() {
	s.t.Helper()
	ctx, bridge := s.t.Context(), s.Phys.Bridge
	s.run(s.InPhys(ctx, "sysctl", "net.ipv6.conf."+bridge+".disable_ipv6=0"))
	s.run(s.InPhys(ctx, "ip", "address", "add", "fe80::99/64", "dev", bridge, "nodad"))
	s.run(s.InPhys(ctx, "ip", "route", "add", group4, "dev", bridge))
	s.run(s.InPhys(ctx, "ip", "link", "set", bridge, "type", "bridge", "mcast_snooping", "1",
		"mcast_query_interval", "100", "mcast_startup_query_interval", "100", "mcast_query_response_interval", "20"))
	s.run(s.InPhys(ctx, "ip", "link", "set", bridge, "type", "bridge", "mcast_querier", "1"))
}

func (s site) waitForMembership(group string) {
	s.t.Helper()
	poll.Eventually(s.t, func() error {
		table := s.run(s.InPhys(s.t.Context(), "bridge", "mdb", "show"))
		if !strings.Contains(table, "port "+s.Nodes[0].Name+" grp "+group+" ") {
			return fmt.Errorf("the switch has no member of %s:\n%s", group, table)
		}
		return nil
	})
}

// assertOnlyStreamArrives checks that pod1 gets the allowed stream, but neither another one, nor IGMP that is sent to its
// own address or could have crossed a router.
func (s site) assertOnlyStreamArrives(address string) {
	s.t.Helper()
	pod := s.NetnsPath("pod1")
	allowed := s.listen(pod, "udp4", ":5000")
	denied := []net.PacketConn{s.listen(pod, "udp4", ":5001"), s.listen(pod, anyIGMP, "0.0.0.0")}
	poll.Eventually(s.t, func() error {
		s.sendFromSite("udp4", group4+":5001", 1)
		s.sendFromSite(anyIGMP, address, 1)
		s.sendFromSite(anyIGMP, group4, 2)
		s.sendFromSite("udp4", group4+":5000", 1)
		return receivePayload(allowed)
	})
	for _, c := range denied {
		if receivePayload(c) == nil {
			s.t.Errorf("the pod has got a denied packet on %s %s", c.LocalAddr().Network(), c.LocalAddr())
		}
	}
}

// payload is also an IGMP message of an unknown type. Its checksum is right, or the switch would drop it.
const payload = "\x70\x00\x8f\xff\x00\x00\x00\x00"

func (s site) listen(netns, network, address string) (c net.PacketConn) {
	s.t.Helper()
	err := ns.WithNetNSPath(netns, func(ns.NetNS) (err error) {
		c, err = net.ListenPacket(network, address)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	return c
}

func (s site) sendFromSite(network, address string, ttl int) {
	s.t.Helper()
	setTTL := func(_, _ string, c syscall.RawConn) error {
		var unicastErr, multicastErr error
		err := c.Control(func(fd uintptr) {
			unicastErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TTL, ttl)
			multicastErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MULTICAST_TTL, ttl)
		})
		return errors.Join(err, unicastErr, multicastErr)
	}
	err := ns.WithNetNSPath(s.PhysNetns(), func(ns.NetNS) error {
		c, err := (&net.Dialer{Control: setTTL}).Dial(network, address)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write([]byte(payload))
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// receivePayload returns an error unless the payload arrives soon. It skips other packets, such as queries.
func receivePayload(c net.PacketConn) error {
	if err := c.SetReadDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
		return err
	}
	buffer := make([]byte, 1500)
	for {
		n, _, err := c.ReadFrom(buffer)
		if err != nil || string(buffer[:n]) == payload {
			return err
		}
	}
}
