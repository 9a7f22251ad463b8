// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// virtualMACKind gives each member a virtual IP of its own, since only a limited number can share one.
func virtualMACKind() applianceKind {
	const mac = "00:00:5e:00:01:33"
	return applianceKind{
		name:   "a member with a virtual MAC address",
		grants: fmt.Sprintf("- {network: %s, range: 10.254.0.1-10.254.127.128, subnet: 10.0.0.0/8, virtualMACs: [%q], namespaces: [default]}\n", network, mac),
		start: func(s *ovnSite, ctx context.Context, a attachment) error {
			virtual := "10.254." + strings.SplitN(a.addr, ".", 3)[2]
			_, err := s.startAppliance(ctx, a, fmt.Sprintf(`{"virtual_ips":[%q],"appliance":{"virtual_macs":[%q]}}`, virtual, mac))
			return err
		},
	}
}

// measureVirtualMAC adds a pair with a virtual MAC address to the site of the pair plain. It measures its failovers, and the
// throughput of an ordinary pod before and after that: OVN offers a member all that the pod sends to the outside.
func (b *bench) measureVirtualMAC(ctx context.Context, s *site.Site, t *table, plain *vrrpPair, failovers int) error {
	progress("%d failovers with a virtual MAC address, and the throughput beside a member", failovers)
	sender := s.Pod("default", "sender", 0, "uid-sender")
	sender.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
	if err := s.PutPod(sender); err != nil {
		return err
	}
	if _, err := s.Lab.AddNetns(sender.Name); err != nil {
		return err
	}
	if _, err := s.CNI(ctx, 0, s.Attach("ADD", sender, s.LAN(), sender.Name)); err != nil {
		return err
	}
	duration := time.Duration(b.sized(5000, 100)) * time.Millisecond
	alone, err := throughputToGateway(ctx, s.Lab, sender.Name, duration)
	if err != nil {
		return err
	}
	pair := &vrrpPair{lab: s.Lab, id: 3, virtual: s.Lab.Phys.Host(32), hasVirtualMAC: true}
	for node := range 2 {
		if err := pair.addOnNode(ctx, s, node); err != nil {
			return err
		}
	}
	for range failovers {
		if err := pair.failOver(ctx); err != nil {
			return err
		}
	}
	beside, err := throughputToGateway(ctx, s.Lab, sender.Name, duration)
	if err != nil {
		return err
	}
	t.add(latency("the same with a virtual MAC address", pair.downtimes, "without one", plain.downtimes))
	t.add(row{
		figure:    "TCP from a pod to the outside, on the node of a member with a virtual MAC address",
		got:       fmt.Sprintf("%.0f Mbit/s", beside),
		yardstick: fmt.Sprintf("without a member: %.0f Mbit/s", alone),
	})
	return nil
}

// throughputToGateway sends TCP from a pod to the physical network's gateway for a while, and returns the Mbit/s that arrive.
func throughputToGateway(ctx context.Context, l *lab.Lab, netns string, duration time.Duration) (float64, error) {
	var listener net.Listener
	err := ns.WithNetNSPath(l.PhysNetns(), func(ns.NetNS) (err error) {
		listener, err = net.Listen("tcp4", net.JoinHostPort(l.Phys.Gateway.String(), "0"))
		return err
	})
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	var from net.Conn
	err = ns.WithNetNSPath(l.NetnsPath(netns), func(ns.NetNS) (err error) {
		from, err = new(net.Dialer).DialContext(ctx, "tcp4", listener.Addr().String())
		return err
	})
	if err != nil {
		return 0, err
	}
	defer from.Close()
	to, err := listener.Accept()
	if err != nil {
		return 0, err
	}
	defer to.Close()
	go func() {
		data := make([]byte, 64<<10)
		for {
			if _, err := from.Write(data); err != nil {
				return // the measurement has ended, or the reader reports the error
			}
		}
	}()
	if err := to.SetReadDeadline(time.Now().Add(duration)); err != nil {
		return 0, err
	}
	received, err := io.Copy(io.Discard, to)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, errors.Join(errors.New("the connection to the gateway has ended early"), err)
	}
	return float64(received) * 8 / 1e6 / duration.Seconds(), nil
}
