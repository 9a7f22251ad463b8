// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// misfit is what is wrong with an address on a layer2 or layer3 network. The zero value stands for nothing.
type misfit struct {
	// text continues "the offer" or "the lease".
	text  string
	cause finding.Candidate
}

// scopeMisfit is the only rule about a server's address that doesn't fit a subnet. router is the pods' gateway there.
func scopeMisfit(router, address netip.Prefix) misfit {
	subnet := router.Masked()
	mask := net.IP(net.CIDRMask(subnet.Bits(), 32))
	wrongMask := finding.Candidate{
		Name:   "wrong-netmask",
		Text:   fmt.Sprintf("the DHCP server's scope has another netmask than %s", subnet),
		Remedy: fmt.Sprintf("give the server a scope of exactly %s, with the netmask %s; dnsmasq needs it in dhcp-range", subnet, mask),
	}
	otherSubnet := finding.Candidate{
		Name:   finding.OtherSubnet.Name,
		Text:   "the DHCP server takes the address from another scope, as it does in a shared network or for a reservation",
		Remedy: fmt.Sprintf("give the server a scope for %s that is in no shared network or superscope, and check the workload's reservation", subnet),
	}
	outside := fmt.Sprintf("has %s, which is outside %s", address, subnet)
	switch {
	case !address.IsValid(), !subnet.IsValid():
		return misfit{}
	case !subnet.Contains(address.Addr()) && address.Contains(router.Addr()): // The server takes both for one subnet.
		return misfit{outside, wrongMask}
	case !subnet.Contains(address.Addr()):
		return misfit{outside, otherSubnet}
	case address.Bits() != subnet.Bits():
		return misfit{fmt.Sprintf("has the wrong subnet mask: %s, but the subnet is %s", address, subnet), wrongMask}
	case address.Addr() == router.Addr():
		return misfit{fmt.Sprintf("has the router's own address, %s", router.Addr()), finding.Candidate{
			Name: "router-in-pool", Text: "the router's address is in the DHCP server's pool or in a reservation", Remedy: fmt.Sprintf("remove %s from the server's pool and reservations", router.Addr()),
		}}
	}
	return misfit{}
}

// rejectedOffer returns the offer that has failed the attachment's ADD, or the previous ADD while another is under way, or nil.
func (a *attachment) rejectedOffer() *evidence.RejectedOffer {
	if a.add == nil || a.add.DHCP == nil || a.add.Reason != podevent.DHCPScopeMismatch && !a.add.Ended.IsZero() {
		return nil
	}
	if o := a.add.DHCP.Rejected; o != nil && scopeMisfit(o.Router, o.Address).text != "" {
		return o
	}
	return nil
}

func explainRejection(o *evidence.RejectedOffer) Result {
	m := scopeMisfit(o.Router, o.Address)
	return failed(podevent.DHCPScopeMismatch, "the DHCP server's offer %s, so the node has rejected it", m.text).causedBy(m.cause)
}
