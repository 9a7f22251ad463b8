// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Whether an attachment works follows from its entry: the addresses, and the problems that the daemons keep there
// (package entryproblem). Events only explain that, or give advice. The exception is a controller that is too old
// to write its problems into the entry.

// Works reports whether the attachment has an address, and no problem that stops its traffic. The target of a
// migration needs no address until its guest arrives, and a guest in audit mode may use one that isn't known.
func (a Attachment) Works() bool {
	if slices.ContainsFunc(a.Problems, func(p Problem) bool { return !p.Advisory }) {
		return false
	}
	return a.hasAddress() || a.PortSecurity == SecurityDisabled || a.usesUnlistedAddress()
}

// hasAddress reports whether the attachment has an IPv4 address or, without IPv4, one of IPv6 beyond the link.
func (a Attachment) hasAddress() bool {
	if !a.IPv6Only {
		return a.Address != "" && a.Lease != podnet.StateLost
	}
	return slices.ContainsFunc(a.IPv6, func(text string) bool {
		prefix, err := netip.ParsePrefix(text)
		return err == nil && prefix.Addr().IsGlobalUnicast()
	})
}

// recordedProblems returns the problems that the daemons have written into a pod's annotation, by NAD key.
func recordedProblems(annotation string) map[string][]Problem {
	byKey := map[string][]Problem{}
	for _, field := range []entryproblem.Field{entryproblem.Node, entryproblem.Controller} {
		for key, report := range field.Read(annotation) {
			for _, p := range entryproblem.Trim(report.Problems) {
				byKey[key] = append(byKey[key], Problem{Reason: p.Reason, Message: p.Message, Advisory: p.Advisory, origin: annotationEntry})
			}
		}
	}
	return byKey
}

// present returns those of a pod's problems that still apply to the attachment, and says which are advisory.
func (a Attachment) present(problems []Problem, hasEntry bool) []Problem {
	var out []Problem
	for _, p := range problems {
		switch {
		case p.origin == annotationEntry:
		case p.origin == node && p.facts != "" && !p.isAbout(a.Network):
			continue
		case p.origin == node && (isRecorded(problems, p.Reason) || assess.IsMeasured(p.Reason)):
			continue
		case p.origin == recordingController && hasEntry:
			continue // without an entry, it may say why the last ADD has failed
		case entryproblem.IsAdvisory(p.Reason):
			p.Advisory = true
		case p.origin == node && a.isOver(p.Reason):
			continue
		case p.origin == node:
			p.Advisory = a.hasAddress() || !explainsMissingAddress(p.Reason)
		}
		out = append(out, p)
	}
	return out
}

// isRecorded reports whether the entry has a problem with this reason, which an Event would only repeat.
func isRecorded(problems []Problem, reason string) bool {
	return slices.ContainsFunc(problems, func(p Problem) bool { return p.Reason == reason && p.origin == annotationEntry })
}

// isOver reports whether the state of the lease shows that a problem has ended. No Event reports that end.
func (a Attachment) isOver(reason string) bool {
	if reason == podevent.PortSecurityOpen {
		return a.Lease == podnet.StateBound || a.Lease == LeaseExternal
	}
	return a.hasAddress() && explainsMissingAddress(reason)
}

// explainsMissingAddress reports whether the node's Events with this reason say why there is no address.
func explainsMissingAddress(reason string) bool {
	return slices.Contains([]string{
		podevent.DHCPLeaseLost, podevent.DHCPProbeExpired, podevent.StartedWithoutLease, podevent.MACAddressInUse, podevent.FailedCreatePodSandBox,
		podevent.AddressNotAdopted,
	}, reason)
}
