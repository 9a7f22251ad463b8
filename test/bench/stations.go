// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// stationGrants is an item of the controller's static ranges. No other VM is in its namespace.
const stationGrants = `
- {network: lan, stations: 32, namespaces: [nested]}`

// measureStationThroughput measures the throughput of a guest without stations and with them. The node has a packet socket
// for each station, whose filter sees all frames of the NIC.
func (b *bench) measureStationThroughput(ctx context.Context, s *site.Site, t *table) error {
	count := b.sized(32, 1)
	progress("the throughput of a guest with %d stations", count)
	machine := kubevirt.New("nested", "hypervisor", "default/lan")
	machine.Annotations = map[string]string{"ovn-dhcp-ipam/appliance": "true"}
	pod := machine.Start(s.Lab.Nodes[0].Name)
	if err := s.PutPod(pod); err != nil {
		return err
	}
	if _, err := s.Lab.AddNetns(machine.Name); err != nil {
		return err
	}
	call := s.Attach("ADD", pod, s.LAN(), machine.Name)
	result, err := s.CNI(ctx, 0, call)
	if err != nil {
		return err
	}
	mac, err := net.ParseMAC(result.Interfaces[1].Mac)
	if err != nil {
		return err
	}
	guest, err := s.Lab.AddGuest(ctx, machine.Name, call.IfName, mac, machine.Name)
	if err != nil {
		return err
	}
	if err := startDHCPClient(ctx, guest); err != nil {
		return err
	}
	duration := time.Duration(b.sized(5000, 100)) * time.Millisecond
	without, err := throughputToGateway(ctx, s.Lab, guest.Netns, duration)
	if err != nil {
		return err
	}
	for i := range count {
		station, err := guest.AddStation(ctx, net.HardwareAddr{2, 0x57, 0, 0, 0, byte(i)}, fmt.Sprint("station", i))
		if err != nil {
			return err
		}
		if err := startDHCPClient(ctx, station); err != nil {
			return err
		}
	}
	with, err := throughputToGateway(ctx, s.Lab, guest.Netns, duration)
	if err != nil {
		return err
	}
	t.add(row{
		figure:    fmt.Sprintf("TCP from a guest with %d stations to the outside", count),
		got:       fmt.Sprintf("%.0f Mbit/s", with),
		yardstick: fmt.Sprintf("without stations: %.0f Mbit/s", without),
	})
	return nil
}

// startDHCPClient starts a guest or a station, and waits for its lease.
func startDHCPClient(ctx context.Context, g *lab.Guest) error {
	if err := g.Start(ctx); err != nil {
		return err
	}
	_, err := g.Await(ctx, "bound", 1)
	return err
}
