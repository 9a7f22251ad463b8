// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// A guest has a DHCP client of its own, whose options can be in any order, so only the fixed fields can be checked. A RELEASE and an INFORM
// name their lease in ciaddr. DHCPv6 has no such field. A message passes if its ciaddr is one of these:
//
//   - Empty, or an address of the guest. systemd-networkd rebinds from 0.0.0.0 with the host name as its first option, which looks
//     just like a RELEASE.
//   - The source address, so that a guest can renew a lease that the node doesn't know. OVN never lets it send from the address of another
//     workload. But once the guest has opened its port, it can send DHCP from that of a host outside the cluster.
//   - Any address, if the first option shows a DISCOVER, REQUEST or DECLINE. These can name any address in an option anyway.

// clientAddress is the field ciaddr of a message without IPv4 options.
var clientAddress = addressField{expr.PayloadBaseNetworkHeader, opOffset + 12}

// guestMessageRules returns the rules that drop a guest's DHCPv4 message if its ciaddr is another client's. There are none for a guest
// whose messages only OVN gets, or which may have an address that the node doesn't know.
func guestMessageRules(p state.Port) [][]expr.Any {
	knowsAddresses := p.GuestAsksServer() && p.Watched != nil && !p.MayChooseAddress() && !p.HasVF()
	if !p.IsLiveVM() || !knowsAddresses || !speaksOnlyForItself(p.Attachment) {
		return nil
	}
	rules := [][]expr.Any{
		rule(expr.VerdictAccept, matchIPv4Field(destinationPortOffset, expr.CmpOpNeq, bigEndian(dhcpv4.ServerPort)...)),
		rule(expr.VerdictAccept, hasMisplacedUDPHeader()),
		rule(expr.VerdictAccept, matchFirstOptions(dhcpv4.OptionDHCPMessageType.Code(), 1), []expr.Any{
			load(expr.PayloadBaseTransportHeader, clientIDOffset-1, 1), compare(expr.CmpOpLte, byte(dhcpv4.MessageTypeDecline)),
		}),
	}
	for _, span := range addrspan.Of(clientAddressesOf(p)) {
		rules = append(rules, rule(expr.VerdictAccept, clientAddress.isInSpan(span)))
	}
	rules = append(rules, rule(expr.VerdictAccept, isFromClientAddress()))
	// The frames of stations are left alone, because the node learns of a station's lease only after it has admitted the station.
	return append(rules, countedDrop(dropreason.InvalidDHCP, isIPv4With(unix.IPPROTO_UDP), isWholeWithoutOptions(), isFromMAC(p.HardwareAddr()),
		hasDHCPLength(), matchIPv4Field(clientAddress.offset, expr.CmpOpNeq, 0, 0, 0, 0)))
}

// isFromClientAddress matches a message whose source address is its ciaddr.
func isFromClientAddress() (match []expr.Any) {
	for i := range uint32(4) {
		match = append(match, compareBytes(ipv4Source, clientAddress, i, expr.CmpOpEq)...)
	}
	return match
}

// clientAddressesOf returns the IPv4 addresses that a watched guest has, or may believe to have.
func clientAddressesOf(p state.Port) []netip.Addr {
	s := p.Watched.State
	leased := []netip.Addr{s.Lease.Addr.Addr(), s.Second.Addr.Addr(), s.Lapsed, p.Watched.Former.Lease.Addr.Addr()}
	used := slices.Concat(p.Addrs, p.SharedAddresses(p.MAC)).Where(portaddr.Address.IsUsed)
	addrs := slices.DeleteFunc(append(leased, used.Addrs()...), func(a netip.Addr) bool { return !a.Is4() })
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}
