// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// UngrantedRequest returns the static addresses and privileges that a pod asks for and doesn't have, or nil. With it in the
// Question, the controller proposes a grant, and the node asks who has the addresses.
func UngrantedRequest(e evidence.Evidence) *podnet.Static {
	entry, _, _ := podnet.AnnotationKeyOf(e.Subject).Entry(e.Subject, e.NADKey) // An unreadable entry grants nothing.
	if entry.Static.Granted() || len(entry.AllAddrs()) > 0 {
		return nil
	}
	request, _ := selection.Parse(e.Subject.Annotations, e.Subject.Namespace).StaticRequest(e.NADKey) // The ADD reports an error.
	return request
}

// withMissingGrant adds the controller's proposal to the result about a refused request, unless it has another's address.
func (a *attachment) withMissingGrant(r Result) Result {
	if a.Controller == nil || a.Controller.Proposal == nil || a.Node == nil || a.conf == nil {
		return r
	}
	proposal := *a.Controller.Proposal
	g := propose.Grantee{Evidence: *a.Evidence, Network: a.conf.Name}
	owners := propose.OwnersIn(*a.Evidence)
	for _, server := range a.Node.Servers.Servers {
		g.KnownSubnets = append(g.KnownSubnets, server.Offer.Masked())
		owners.Reserve("the DHCP server", propose.HostPrefix(server.Address))
		if !slices.Contains(proposal.Gateways, server.Gateway) {
			owners.Reserve("the gateway", propose.HostPrefix(server.Gateway))
		}
	}
	addrs := slices.DeleteFunc(slices.Concat(proposal.Addrs, proposal.Gateways), func(addr netip.Addr) bool { return !addr.IsValid() })
	for _, addr := range addrs {
		if owner := owners.OwnerOf(addr); owner != "" {
			return failed(r.Reason, "%s; %s", r.Message(), owner).advise("choose another address, or take it from the host that uses it")
		}
	}
	for _, prefix := range proposal.RoutedPrefixes {
		if owner := propose.OwnersIn(*a.Evidence).ReservedFor(prefix); owner != "" {
			return failed(r.Reason, "%s; %s has addresses of %s", r.Message(), prefix, owner).advise(r.Advice())
		}
	}
	if refusal := a.Controller.RequestRefusal; refusal != nil && *refusal != "" && len(proposal.Gateways) == 0 {
		return r
	}
	if len(owners.Free(addrs)) < len(addrs) {
		return r.advise(droprules.UncheckedOnSegment)
	}
	return r.withRemedies(g.Grant(propose.GrantRequest, "grant what the pod asks for, after checking that no address of it is in the DHCP pool", proposal))
}
