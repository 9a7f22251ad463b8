// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package connrules says whether policies allow a connection, for trace --to.
package connrules

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// Access says what policies do with a new connection.
type Access string

// These are the values of Access.
const (
	AccessAllowed Access = "allowed"
	AccessDenied  Access = "denied"
	// AccessPartial means that some paths are allowed and others are denied.
	AccessPartial Access = "partial"
	AccessUnknown Access = "unknown"
)

// Connection is the result of "trace --to". Its JSON is public.
type Connection struct {
	policyquery.Service
	Verdict Access           `json:"verdict"`
	Paths   []ConnectionPath `json:"paths"`
}

// ConnectionPath is the result for one pair of addresses.
type ConnectionPath struct {
	Verdict     Access        `json:"verdict"`
	Source      ConnectionEnd `json:"source"`
	Destination ConnectionEnd `json:"destination"`
	Notes       []string      `json:"notes,omitempty"`
}

// ConnectionEnd is the result for the egress of a source, or for the ingress of a destination.
type ConnectionEnd struct {
	Endpoint
	Verdict Access `json:"verdict"`
	Message string `json:"message"`
	// IsolatedBy names the policies that restrict the end's direction.
	IsolatedBy []string     `json:"isolatedBy,omitempty"`
	AllowedBy  []PolicyRule `json:"allowedBy,omitempty"`
}

// PolicyRule names a rule of a MultiNetworkPolicy.
type PolicyRule struct {
	Policy string `json:"policy"`
	// Rule is the path of a field, such as "spec.ingress[0]".
	Rule string `json:"rule"`
}

// JudgeConnection says whether policies allow a new connection on each of its paths. Its replies need no rule.
func JudgeConnection(service policyquery.Service, paths []PathFacts) Connection {
	c := Connection{Service: service}
	seen := map[Access]bool{}
	for _, facts := range paths {
		path := facts.judge(service)
		c.Paths = append(c.Paths, path)
		seen[path.Verdict] = true
	}
	switch {
	case seen[AccessAllowed] && seen[AccessDenied]:
		c.Verdict = AccessPartial
	case len(seen) == 1:
		c.Verdict = c.Paths[0].Verdict
	default:
		c.Verdict = AccessUnknown
	}
	return c
}

// Summary returns the verdict as a sentence.
func (c Connection) Summary() string {
	switch c.Verdict {
	case AccessAllowed:
		return "policies allow this connection; no packet was sent"
	case AccessDenied:
		return "policies deny this connection"
	case AccessPartial:
		return "policies deny this connection on some of these paths, and the hosts choose which one they use"
	}
	return "it is unknown whether policies allow this connection"
}

// Doubts says why the verdicts of some ends are unknown.
func (c Connection) Doubts() (doubts []string) {
	for _, path := range c.Paths {
		for _, end := range []ConnectionEnd{path.Source, path.Destination} {
			if end.Verdict == AccessUnknown {
				doubts = append(doubts, end.Message)
			}
		}
	}
	return withoutRepeatedTexts(doubts)
}

func (f PathFacts) judge(service policyquery.Service) ConnectionPath {
	path := ConnectionPath{Verdict: AccessAllowed, Source: f.Source.judge("egress", f.Daemons), Destination: f.Destination.judge("ingress", f.Daemons)}
	switch ends := []Access{path.Source.Verdict, path.Destination.Verdict}; {
	case slices.Contains(ends, AccessDenied):
		path.Verdict = AccessDenied
	case slices.Contains(ends, AccessUnknown):
		path.Verdict = AccessUnknown
	}
	notes := slices.Concat(f.Source.notes(), f.Destination.notes())
	if f.AreDaemonsUnread {
		notes = append(notes, "the daemons' pods could not be read, so this result assumes that the controller is working")
	}
	if f.IsRouted {
		notes = append(notes, "the ends share no known subnet: this result assumes that the route uses these interfaces without NAT, and leaves out the policies of any router on the way")
	}
	if path.Verdict == AccessDenied {
		notes = append(notes, f.notesOnDenial()...)
	}
	if service.Protocol == corev1.ProtocolUDP && slices.Contains([]int{67, 68, 546, 547}, service.Port) {
		notes = append(notes, "this port belongs to DHCP: a DHCP client's own exchange passes all policies, and a workload needs a permission to answer clients")
	}
	path.Notes = withoutRepeatedTexts(notes)
	return path
}

// notesOnDenial explains why a selector that fits a pod's labels may still not match its address.
func (f PathFacts) notesOnDenial() (notes []string) {
	if f.CrossesNetworks {
		notes = append(notes, "the ends are on different networks, so neither matches the other's podSelector or namespaceSelector; use an ipBlock")
	}
	for _, end := range []EndFacts{f.Source, f.Destination} {
		if end.IsOnlyAudited {
			notes = append(notes, fmt.Sprintf("no podSelector or namespaceSelector matches %s until it is granted; use an ipBlock", end.Address))
		}
	}
	return notes
}

func withoutRepeatedTexts(texts []string) (distinct []string) {
	for _, text := range texts {
		if !slices.Contains(distinct, text) {
			distinct = append(distinct, text)
		}
	}
	return distinct
}
