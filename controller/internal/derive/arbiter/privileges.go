// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// fitPrivileges checks the privileges that the ranges allow a request against the attachment and the other ports. If the
// request is for all privileges, it removes from grant those that the attachment can't use.
func (arb *Arbiter) fitPrivileges(k rowgroup.Key, p *input.Pod, e input.Entry, network string, grant *podnet.ApplianceGrant) error {
	var stationsErr error
	if grant.Stations > 0 {
		stationsErr = arb.checkCanHaveStations(k, p, e)
	}
	if stationsErr != nil && e.Static.Appliance.All {
		grant.Stations, stationsErr = 0, nil
	}
	return cmp.Or(stationsErr, arb.checkVirtualMACsFree(k, network, grant.VirtualMACs))
}

// checkStillPrivileged returns an error if the ranges no longer allow a privilege that an attachment has.
func (arb *Arbiter) checkStillPrivileged(k rowgroup.Key, e input.Entry, network string) error {
	has := e.Static.Privileges().Privileges
	if has.IsEmpty() {
		return nil
	}
	request := e.Static.Request()
	request.Appliance = &podnet.Appliance{Privileges: has}
	_, err := arb.ranges.GrantRequest(network, k.Namespace(), request)
	return err
}

// unnamedSubnet returns the subnet of an address of a router if the administrator has not named it, although prefixes of its
// family are routed.
func unnamedSubnet(e input.Entry) (subnet netip.Prefix, found bool) {
	grant := e.Static.Privileges()
	for _, p := range e.Addrs {
		a := p.Addr()
		routesFamily := slices.ContainsFunc(grant.RoutedPrefixes, func(routed netip.Prefix) bool { return routed.Addr().Is4() == a.Is4() })
		if routesFamily && a.IsGlobalUnicast() && !podnet.PrefixesCover(grant.OnLink, netip.PrefixFrom(a, a.BitLen())) {
			return podnet.SubnetOf(p), true
		}
	}
	return netip.Prefix{}, false
}

// checkVirtualMACsFree returns an error if a node or a port keeps port k from using one of these virtual MAC addresses.
func (arb *Arbiter) checkVirtualMACsFree(k rowgroup.Key, network string, macs []string) error {
	for _, mac := range macs {
		if err := arb.networks.LayoutOfPort(k).CheckMAC(mac); err != nil {
			return fmt.Errorf("virtual MAC address %s is in use: %w", mac, err)
		}
		isOwnOf := func(port rowgroup.Key) bool { return arb.alreadyUsesMAC(port, mac) }
		if isOwnOf(k) {
			return fmt.Errorf("virtual MAC address %s is the attachment's own MAC address", mac)
		}
		holder, taken := arb.firstConflictingPort(k, network, arb.ports.ByMAC.Get(mac), isOwnOf)
		if !taken {
			// The grant may have moved to this namespace while the members in the previous one still run.
			holder, taken = arb.firstConflictingPort(k, network, arb.ports.ByVirtualMAC.Get(mac), func(other rowgroup.Key) bool {
				return other.Namespace() != k.Namespace() && arb.stillHasGrant(other)
			})
		}
		if taken {
			return fmt.Errorf("virtual MAC address %s is in use by pod %s (attachment %s)", mac, holder.PodName(), holder.NADKey())
		}
	}
	return nil
}

// CheckNotVirtualMAC returns an error if a new port asks for a granted virtual MAC address as its own. OVN would then send
// all frames for the address to that port, and none to the members. A port that had the address before the grant keeps it.
func (arb *Arbiter) CheckNotVirtualMAC(k rowgroup.Key, mac, network string) error {
	hw, _ := net.ParseMAC(mac) // input.ParsePod has checked it
	if !podnet.IsVirtualMAC(hw) || arb.alreadyUsesMAC(k, mac) {
		return nil
	}
	if owners := arb.ranges.Outline(network).MACOwners[mac]; len(owners) > 0 {
		return fmt.Errorf("it is granted to namespace %s %s", owners[0], podevent.AsVirtualMAC)
	}
	if member, found := arb.firstConflictingPort(k, network, arb.ports.ByVirtualMAC.Get(mac), arb.stillHasGrant); found {
		return fmt.Errorf("pod %s (attachment %s) has it %s", member.PodName(), member.NADKey(), podevent.AsVirtualMAC)
	}
	return nil
}

// alreadyUsesMAC reports whether a port has a MAC address as its own, or had it when its row was lost.
func (arb *Arbiter) alreadyUsesMAC(k rowgroup.Key, mac string) bool {
	claim := arb.claimOfMAC(k, mac)
	return !claim.weak && (claim.has || claim.wants && claim.hadLease)
}

// stillHasGrant reports whether the pod of a port in the index ByVirtualMAC may still use its grant.
func (arb *Arbiter) stillHasGrant(k rowgroup.Key) bool {
	_, _, ok := arb.objects.EntryOf(k)
	return ok && !arb.objects.IsTerminatingOnDeadNode(k)
}
