// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
)

// proposeAdoption returns a last clause with the NetworkGrant that lets the guest adopt an address, or "" if none would.
func (a *attachment) proposeAdoption(addr netip.Addr) string {
	if !addr.IsGlobalUnicast() || slices.Contains(a.entry.Gateways, addr) || addr == a.entry.DHCP.Server {
		return ""
	}
	proposal, ok := granttext.ForAdoption(a.networkName(), a.Namespace, addr, a.entry.Leased(), a.entry.Adoption)
	if !ok {
		return ""
	}
	return clause(proposal.Advice())
}

// proposeAnyAdoption is like proposeAdoption for a guest whose address isn't known.
func (a *attachment) proposeAnyAdoption() string {
	return clause(granttext.Proposal{Network: a.networkName(), Namespace: a.Namespace, Addrs: []netip.Addr{{}}, Adoption: true}.Advice())
}

// networkName returns "" if the NAD can't be read.
func (a *attachment) networkName() string {
	if a.conf == nil {
		return ""
	}
	return a.conf.Name
}
