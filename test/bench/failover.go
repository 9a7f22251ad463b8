// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const failoverRanges = `
- {network: lan, range: 10.1.192.30, subnet: 10.1.192.0/24, namespaces: [default]}
- {network: lan, range: 10.1.192.32, subnet: 10.1.192.0/24, virtualMACs: ["00:00:5e:00:01:03"], namespaces: [default]}`

// keepalivedConf takes a router ID, further settings and a virtual IP. When the master resigns, the backup waits for VRRP's skew time, which is
// 122 ms with this priority and interval (RFC 5798, 6.1).
const keepalivedConf = `vrrp_instance bench {
  version 3
  interface eth0
  virtual_router_id %d
  %s
  priority 100
  advert_int 0.2
  virtual_ipaddress {
    %s/32
  }
}
`

// vrrpPair is keepalived in two guests that share a virtual IP.
type vrrpPair struct {
	lab     *lab.Lab
	id      int
	virtual netip.Addr
	// hasVirtualMAC says that the master uses the virtual MAC address of the router ID.
	hasVirtualMAC bool
	routers       []*lab.Keepalived
	// downtimes have the longest time without an answer from the virtual IP, for each failover.
	downtimes times.Times
}

// failover measures how long a virtual IP doesn't answer when keepalived's master stops.
func (b *bench) failover(ctx context.Context) (err error) {
	failovers := b.sized(10, 1)
	progress("starting OVN, two nodes and a DHCP server")
	s, err := site.Start(ctx, site.Options{Bin: b.bin, Lab: lab.Options{Nodes: 2}, ControllerArgs: []string{"--static-ranges", failoverRanges + stationGrants}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	ours := &vrrpPair{lab: s.Lab, id: 1, virtual: s.Lab.Phys.Host(30)}
	bridged := &vrrpPair{lab: s.Lab, id: 2, virtual: s.Lab.Phys.Host(31)}
	if err := s.PutNetwork(s.LAN()); err != nil {
		return err
	}
	for node := range 2 {
		if err := errors.Join(ours.addOnNode(ctx, s, node), bridged.addOnBridge(ctx)); err != nil {
			return err
		}
	}
	progress("%d failovers by OVN, and as many on a Linux bridge", failovers)
	for range failovers {
		if err := errors.Join(ours.failOver(ctx), bridged.failOver(ctx)); err != nil {
			return err
		}
	}
	t := table{title: fmt.Sprintf("keepalived in two guests whose master stops %d times: two nodes, OVN, a DHCP server", failovers)}
	t.add(latency("longest time without an answer from the virtual IP, to a ping every 10 ms", ours.downtimes, "on a Linux bridge", bridged.downtimes).
		atMost(1.5))
	if err := b.measureVirtualMAC(ctx, s, &t, ours, failovers); err != nil {
		return err
	}
	if err := b.measureThroughput(ctx, s, &t); err != nil {
		return err
	}
	return t.print()
}

// addOnNode adds a guest whose pod asks for the virtual IP.
func (p *vrrpPair) addOnNode(ctx context.Context, s *site.Site, node int) error {
	machine := kubevirt.New("default", fmt.Sprint("vm", p.id, "-", node), "lan")
	machine.Annotations = map[string]string{"ovn-dhcp-ipam/virtual-ips": fmt.Sprintf(`{"lan": "%s"}`, p.virtual)}
	if p.hasVirtualMAC {
		machine.Annotations["ovn-dhcp-ipam/appliance"] = "true"
	}
	pod := machine.Start(s.Lab.Nodes[node].Name)
	if err := s.PutPod(pod); err != nil {
		return err
	}
	if _, err := s.Lab.AddNetns(machine.Name); err != nil {
		return err
	}
	call := s.Attach("ADD", pod, s.LAN(), machine.Name)
	result, err := s.CNI(ctx, node, call)
	if err != nil {
		return err
	}
	mac, err := net.ParseMAC(result.Interfaces[1].Mac)
	if err != nil {
		return err
	}
	return p.boot(ctx, machine.Name, call.IfName, mac)
}

// addOnBridge adds a guest whose pod is directly on the physical network's bridge.
func (p *vrrpPair) addOnBridge(ctx context.Context) error {
	netns, ifname := fmt.Sprint("host", len(p.routers)), kubevirt.HashedInterface("nic1")
	if _, err := p.lab.AddNetns(netns); err != nil {
		return err
	}
	if err := p.lab.JoinPhys(ctx, netns, ifname); err != nil {
		return err
	}
	return p.boot(ctx, netns, ifname, podnet.DeriveMAC("bench", netns, "", ""))
}

// boot starts a guest in a pod, and its keepalived once it has a lease.
func (p *vrrpPair) boot(ctx context.Context, netns, ifname string, mac net.HardwareAddr) error {
	guest, err := p.lab.AddGuest(ctx, netns, ifname, mac, netns)
	if err != nil {
		return err
	}
	if err := guest.Start(ctx); err != nil {
		return err
	}
	if _, err := guest.Await(ctx, "bound", 1); err != nil {
		return err
	}
	router := p.lab.Keepalived(guest.Netns)
	p.routers = append(p.routers, router)
	return p.start(ctx, router)
}

func (p *vrrpPair) start(ctx context.Context, router *lab.Keepalived) error {
	settings := ""
	if p.hasVirtualMAC {
		settings = "use_vmac"
	}
	return router.Start(ctx, fmt.Sprintf(keepalivedConf, p.id, settings, p.virtual))
}

// master waits until exactly one router has the virtual IP, and returns it.
func (p *vrrpPair) master(ctx context.Context) (*lab.Keepalived, error) {
	for {
		var holders []*lab.Keepalived
		for _, router := range p.routers {
			holds, err := router.Holds(ctx, p.virtual) // fails when ctx ends
			if err != nil {
				return nil, err
			}
			if holds {
				holders = append(holders, router)
			}
		}
		if len(holders) == 1 {
			return holders[0], nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// failOver stops the master while the physical network pings the virtual IP, and starts it again as the backup.
func (p *vrrpPair) failOver(ctx context.Context) (err error) {
	pings, err := p.lab.StartPings(ctx, "", p.virtual)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pings.Stop()) }()
	if _, err := pings.Result(ctx, 20); err != nil {
		return err
	}
	master, err := p.master(ctx)
	if err != nil {
		return err
	}
	if err := master.Stop(); err != nil {
		return err
	}
	result, err := pings.Result(ctx, 20)
	if err != nil {
		return err
	}
	p.downtimes = append(p.downtimes, result.Gap)
	return p.start(ctx, master)
}
