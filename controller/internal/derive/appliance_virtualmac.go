// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// No row says which member of a virtual IP has the virtual MAC address now, so a failover needs no daemon. The address is
// in no port's column addresses. OVN therefore sends a frame for it to all ports with unknownAddress: the members, and the
// localnet port. Port security lets only the members' own and virtual MAC addresses through to them.

const (
	// unknownAddress in the column addresses makes a port get the frames for MAC addresses that no port lists.
	unknownAddress = "unknown"
	// vrrpElement begins an element of port_security that lets ARP and neighbor discovery name a virtual MAC address in a
	// frame from the port's own (RFC 9568, 8.1.2). OVN before 26.03 logs such an element and skips it.
	vrrpElement = "VRRPv3"
)

// virtualMACExtension returns what its virtual MAC addresses add to a port that may use the virtual IPs and forward the
// routed prefixes. The port's own addresses are allowed too, since VRRP advertises from them. anyAddress never is,
// because the ACLs for open ports know only the port's own MAC address.
func (pp *podPorts) virtualMACExtension(port admittedPort, virtual []netip.Addr, routed []netip.Prefix) portExtension {
	e := port.entry
	macs, problems := port.usableVirtualMACs()
	if len(macs) == 0 || len(virtual) == 0 {
		return portExtension{problems: problems}
	}
	// element returns the words of an element, followed by what a port may send from with these virtual MAC addresses.
	element := func(words, macs []string) string {
		var linkLocal []netip.Addr
		if pp.networks.portHasIPv6(e, port.network) {
			linkLocal = linkLocalAddresses(append([]string{e.mac}, macs...))
		}
		return strings.Join(slices.Concat(words, macs, podnet.Texts(port.addrs), virtualIPSecurity(virtual), podnet.Texts(linkLocal), podnet.Texts(routed)), " ")
	}
	x := portExtension{addresses: []string{unknownAddress}, security: []string{element([]string{vrrpElement, e.mac}, macs)}, problems: problems}
	for _, mac := range macs {
		x.security = append(x.security, element(nil, []string{mac}))
	}
	return x
}

// usableVirtualMACs returns the granted virtual MAC addresses that no node has begun to use, and a problem for each other.
func (port admittedPort) usableVirtualMACs() (macs []string, problems []problem.Problem) {
	for _, mac := range port.entry.static.Privileges().VirtualMACs {
		if err := port.layout.checkMAC(mac); err != nil {
			message := fmt.Sprintf("OVN doesn't let this pod use virtual MAC address %s on network %q: %v", mac, port.network, err)
			problems = append(problems, problem.New(object.Pod(port.key.PodName()), podevent.AddressRefused, message))
			continue
		}
		macs = append(macs, mac)
	}
	return macs, problems
}

// linkLocalAddresses returns the IPv6 link-local addresses that are derived from valid MAC addresses.
func linkLocalAddresses(macs []string) (addrs []netip.Addr) {
	for _, text := range macs {
		mac, _ := net.ParseMAC(text) // parseEntry has checked it
		addrs = append(addrs, podnet.LinkLocal(mac))
	}
	return addrs
}

// checkVirtualMACsFree returns an error if a node or a port keeps port k from using one of these virtual MAC addresses.
func (arb *addressArbiter) checkVirtualMACsFree(k rowgroup.Key, network string, macs []string) error {
	for _, mac := range macs {
		if err := arb.networks.layoutOfPort(k).checkMAC(mac); err != nil {
			return fmt.Errorf("virtual MAC address %s is in use: %w", mac, err)
		}
		isOwnOf := func(port rowgroup.Key) bool { return arb.alreadyUsesMAC(port, mac) }
		if isOwnOf(k) {
			return fmt.Errorf("virtual MAC address %s is the attachment's own MAC address", mac)
		}
		holder, taken := arb.firstConflictingPort(k, network, arb.ports.byMAC.Get(mac), isOwnOf)
		if !taken {
			// The grant may have moved to this namespace while the members in the previous one still run.
			holder, taken = arb.firstConflictingPort(k, network, arb.ports.byVirtualMAC.Get(mac), func(other rowgroup.Key) bool {
				return other.Namespace() != k.Namespace() && arb.stillHasGrant(other)
			})
		}
		if taken {
			return fmt.Errorf("virtual MAC address %s is in use by pod %s (attachment %s)", mac, holder.PodName(), holder.NADKey())
		}
	}
	return nil
}

// checkNotVirtualMAC returns an error if a new port asks for a granted virtual MAC address as its own. OVN would then send
// all frames for the address to that port, and none to the members. A port that had the address before the grant keeps it.
func (arb *addressArbiter) checkNotVirtualMAC(k rowgroup.Key, mac, network string) error {
	hw, _ := net.ParseMAC(mac) // parseEntry has checked it
	if !podnet.IsVirtualMAC(hw) || arb.alreadyUsesMAC(k, mac) {
		return nil
	}
	if owners := arb.ranges.outline(network).MACOwners[mac]; len(owners) > 0 {
		return fmt.Errorf("it is granted to namespace %s %s", owners[0], podevent.AsVirtualMAC)
	}
	if member, found := arb.firstConflictingPort(k, network, arb.ports.byVirtualMAC.Get(mac), arb.stillHasGrant); found {
		return fmt.Errorf("pod %s (attachment %s) has it %s", member.PodName(), member.NADKey(), podevent.AsVirtualMAC)
	}
	return nil
}

// alreadyUsesMAC reports whether a port has a MAC address as its own, or had it when its row was lost.
func (arb *addressArbiter) alreadyUsesMAC(k rowgroup.Key, mac string) bool {
	claim := arb.claimOfMAC(k, mac)
	return !claim.weak && (claim.has || claim.wants && claim.hadLease)
}

// stillHasGrant reports whether the pod of a port in the index byVirtualMAC may still use its grant.
func (arb *addressArbiter) stillHasGrant(k rowgroup.Key) bool {
	_, _, ok := arb.objects.annotationEntryOf(k)
	return ok && !arb.objects.isTerminatingOnDeadNode(k)
}
