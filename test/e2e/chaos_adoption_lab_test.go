// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
)

// This file has the chaos' virtual machines whose guests adopt static addresses. They have a network of their own, so
// that the other pods still show how one without adoption behaves.

const (
	adoptionNetwork = "imported"
	// firstAdoptedHost is the first host of adoptionRange.
	firstAdoptedHost = 60
	adoptionRange    = "\n- {network: " + adoptionNetwork + ", range: 10.1.192.60-10.1.192.79, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [default], adopt: true}"
)

// addAdopters creates the network for the topology's adopters, and adds their workloads.
func (c *chaosRun) addAdopters() {
	c.t.Helper()
	if c.topology.adopters == 0 {
		return
	}
	network := c.putFurtherNAD("default", adoptionNetwork, map[string]any{
		"name": adoptionNetwork, "ipam": podnet.IPAM{Type: podnet.IPAMTypeDHCP, IPv4: podnet.IPv4Static},
	})
	for range c.topology.adopters {
		i := len(c.pods)
		c.pods = append(c.pods, &workload{run: c, number: i, name: fmt.Sprint("pod", i), network: network, machine: true, adopts: true})
	}
}

// ownAddress returns the address that is configured in an adopter's guest. It changes with the identity.
func (p *workload) ownAddress() netip.Prefix {
	return p.run.hostPrefix(byte(firstAdoptedHost + (p.number-chaosPods)*chaos.Identities + p.identity))
}

// configureAddress gives an adopter's guest its own address, and has it ask for the gateway.
func (p *workload) configureAddress(ctx context.Context) error {
	if p.recorded != p.ownAddress().Addr() {
		p.recorded = netip.Addr{}
	}
	script := fmt.Sprintf("ip link set eth0 up && ip -4 addr flush dev eth0 && ip addr add %s dev eth0", p.ownAddress())
	if err := runCommand(p.now.guest.Command(ctx, "sh", "-c", script)); err != nil {
		return err
	}
	return p.askForGateway(ctx)
}

// askForGateway has an adopter's guest send an ARP request, which needn't be answered. A ping alone would send none
// while the guest's cache has the gateway.
func (p *workload) askForGateway(ctx context.Context) error {
	script := fmt.Sprintf("ip -4 neigh flush dev eth0 && { ping -c1 -W0.1 %s || true; }", p.run.Lab.Phys.Gateway)
	return runCommand(p.now.guest.Command(ctx, "sh", "-c", script))
}

// useOwnAddresses has each running adopter send ARP from its address. The node's daemon may have been away when the
// guest began to use the address, and it checks a rejected address again only when the guest uses it.
func (c *chaosRun) useOwnAddresses(ctx context.Context) error {
	var errs []error
	for _, p := range c.pods {
		if p.adopts && p.now != nil {
			errs = append(errs, p.askForGateway(ctx))
		}
	}
	return errors.Join(errs...)
}

// addRecordFacts adds the records of adopted addresses. A running adopter must have exactly that of its own address.
// A stopped one must keep its record. If it has stopped before an adoption was seen to end, it may have any one record.
func (c *chaosRun) addRecordFacts(ctx context.Context, want, got chaos.Facts) error {
	want.AddPort(podnet.LocalnetPortName(adoptionNetwork), "unknown", "")
	args := []string{"adopted", "-A", "-o", "json", c.sourceFlag}
	out, runErr := c.Lab.Nodes[0].Command(ctx, c.plainProduct(), args...).Output()
	var list struct {
		Items []struct {
			Address   netip.Addr
			VM, State string
		}
	}
	if err := json.Unmarshal(out, &list); err != nil {
		return fmt.Errorf("adopted: %w: %s", errors.Join(runErr, err), out)
	}
	anyRecord := map[string]netip.Addr{}
	for _, r := range list.Items {
		got[chaos.Record+r.Address.String()] = r.VM + " " + r.State
		anyRecord[r.VM] = r.Address
	}
	for _, p := range c.pods {
		switch {
		case !p.adopts:
		case p.now != nil:
			want[chaos.Record+p.ownAddress().Addr().String()] = p.name + " running"
		case p.recorded.IsValid():
			want[chaos.Record+p.recorded.String()] = p.name + " stopped"
		case anyRecord[p.name].IsValid():
			want[chaos.Record+anyRecord[p.name].String()] = p.name + " stopped"
		}
	}
	return nil
}

// noteRecords notes that the running adopters have their records. Call it when the site is as expected.
func (c *chaosRun) noteRecords() {
	for _, p := range c.pods {
		if p.adopts && p.now != nil {
			p.recorded = p.ownAddress().Addr()
		}
	}
}
