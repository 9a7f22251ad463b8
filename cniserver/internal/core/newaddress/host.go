// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"bytes"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
)

// The controller knows only the cluster's workloads. So the node asks by ARP whether another host has a new address, before it publishes
// that: OVN answers for a published address, and older versions announce it.
//
// No question finds a host by its MAC address. But a server offers a client the address that it has. So the node asks what the server
// offers to a MAC address that a workload has chosen, and probes for that address. This misses a host that doesn't use DHCP.

// byOffer asks which address the server has for a chosen MAC address, and lets byHost decide about that.
//
// The first question has no client identifier, so that dnsmasq and Kea look the lease up by the MAC address, whichever identifier its
// client has. ISC dhcpd offers another address then, so a second question has the MAC address as its identifier, as most clients do.
// A switch that verifies MAC addresses drops both questions, so silence fails no ADD. The stage Offered then probes for the address
// that the server offers to the workload itself.
func byOffer(f Facts) Decision {
	switch {
	case f.Stage != BeforePort:
		return Decision{}
	case f.Addr.IsValid():
		if d := byHost(f); d.Outcome != undecided {
			return d
		}
	case !f.IsOfferAsked:
		return ask(AskOffer)
	}
	if !f.IsOfferByClientIDAsked && !bytes.Equal(f.Host.MAC, f.MAC) {
		return ask(AskOfferByClientID)
	}
	return use()
}

// byHost refuses an address on which another host answers, and a MAC address that such a host has.
func byHost(f Facts) Decision {
	h := f.Host
	hasOwnMAC := bytes.Equal(h.MAC, f.MAC)
	why := HostHasMAC
	if f.Stage == Leased {
		why = HostHasAddress
	}
	switch {
	case !f.NeedsProbe:
		return Decision{}
	case h.At.IsZero():
		return ask(AskHost)
	case h.Err != nil:
		return fail(Unprobed)
	case h.isSilenceInDoubt() && !h.NextHopAnswers.IsAsked:
		return ask(AskNextHopAnswers)
	case h.isSilenceInDoubt():
		return fail(Unprobed)
	case h.MAC == nil, hasOwnMAC != (why == HostHasMAC), !f.HasOutsideHosts:
		return Decision{}
	case f.Stage == Offered: // The controller has created the port, so no workload has the MAC address.
	case why == HostHasAddress && !h.IsProxy.IsAsked:
		return ask(AskProxy)
	case h.IsProxy.Answer == probe.Yes && f.Now.Before(f.Deadline): // The next probe ignores the proxy.
		return ask(AskHost)
	case h.Kind == UnaskedKind:
		return ask(AskKind)
	case h.Kind == UnreadableKind:
		return fail(Unprobed)
	case h.Kind == WorkloadWithAddress: // It may be about to lose the address, which only the controller knows.
		return Decision{}
	case h.Kind == WorkloadWithoutAddress && (why == HostHasMAC || h.HasCausedDecline):
		// The controller refuses a second port with its MAC address. And a guest must not be able to have the whole pool declined.
		return Decision{}
	}
	if end := f.handoverEnd(); h.At.Before(end) { // It may be a pod that has just been deleted.
		return f.askAt(end, AskHost)
	}
	if why == HostHasMAC {
		return fail(why)
	}
	return f.refuse(why)
}

// isSilenceInDoubt reports whether a host may only seem to have stopped answering, because the node has lost its VLAN.
// A proxy's silence needs no explanation, since the probe has ignored it.
func (h Host) isSilenceInDoubt() bool {
	return h.Former != nil && !h.WasProxy && (!h.NextHopAnswers.IsAsked || h.NextHopAnswers.Answer == probe.No)
}

// MayBePresent reports whether a host has answered, and is not known to be gone.
func (h Host) MayBePresent() bool { return h.MAC != nil || h.isSilenceInDoubt() }
