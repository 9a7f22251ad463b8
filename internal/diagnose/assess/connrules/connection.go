// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package connrules says whether policies allow a connection, for trace --to.
package connrules

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Endpoint is one end of a connection: an address, and the attachment that has it.
type Endpoint struct {
	// Address is the zero value for a workload that can't be read.
	Address netip.Addr `json:"address,omitzero"`
	// The other fields are empty for an address that no workload is known to have.
	Namespace string `json:"namespace,omitempty"`
	Pod       string `json:"pod,omitempty"`
	VM        string `json:"vm,omitempty"`
	Node      string `json:"node,omitempty"`
	// Network is the NAD key.
	Network string `json:"network,omitempty"`
}

// PathFacts describes one pair of addresses that a connection can use.
type PathFacts struct {
	Source, Destination EndFacts
	// IsRouted means that the ends share neither a segment nor a subnet.
	IsRouted bool
	// CrossesNetworks means that the ends are attachments to different networks.
	CrossesNetworks bool
	// Daemons is nil if they have no pods, or if AreDaemonsUnread.
	Daemons          *assess.Daemons
	AreDaemonsUnread bool
}

// EndFacts holds what the API says about one end of a path.
type EndFacts struct {
	Endpoint
	// Unread says why the end's workload or its policies are not known.
	Unread error
	// ControllerDoubt says why a controller that has no pod may not be in step.
	ControllerDoubt string
	// IsOnlyAudited means that the workload can use the address only because it is in audit mode.
	IsOnlyAudited bool
	// Policies are those that may select the pod, and are about this end's direction.
	Policies []PolicyFacts
	// PeerUnread has the errors that hide something about the other end from the rules.
	PeerUnread []error
	// Missed are the selectors that miss the end's VM because they don't see the labels of its VirtualMachine.
	Missed []MissedVM
}

// PolicyFacts says how one policy relates to one end of a path.
type PolicyFacts struct {
	// Name is "namespace/name".
	Name string
	// LabelsUnread is set if it is not known whether the policy selects the pod, and says why.
	LabelsUnread error
	// OnNetwork says whether the policy is for the end's network. If that is Maybe, NetworkUnread says why.
	OnNetwork     policyquery.Match
	NetworkUnread error
	// NADs are those of its annotation, and UnusableNADs those of them that are missing or invalid.
	NADs, UnusableNADs []string
	// Invalid is the parser's error.
	Invalid error
	// Rules says for each rule whether it allows the connection.
	Rules []policyquery.Match
	// Failure is the message of a condition that is false, from the controller of the end's zone. For a policy without
	// conditions, it says why the policy may exceed one of the controller's limits.
	Failure string
	// HasNoCondition means that no controller has reported on the policy. Some clusters' CRD has no status.
	HasNoCondition bool
	// IsPending means that this controller's condition is about an earlier spec.
	IsPending bool
}

// MissedVM is a policy with a selector that matches the labels of a VirtualMachine, but not those of its pod, or the reverse.
type MissedVM struct {
	// Policy and VM are "namespace/name".
	Policy, VM string
	// IsOnPod means that only the pod has the label, although the controller takes labels with its prefix from the VirtualMachine.
	IsOnPod bool
	// MayCount means that it is not known whether the controller uses these labels of the VirtualMachine.
	MayCount bool
}

// Note returns the text for the user.
func (m MissedVM) Note() string {
	if m.IsOnPod {
		return fmt.Sprintf("a selector of MultiNetworkPolicy %s matches a label of the pod that doesn't count, because its prefix is in the chart value vmLabelPrefixes; put the label on VirtualMachine %s", m.Policy, m.VM)
	}
	effect := "so it doesn't select this VM; use a label whose prefix is in the chart value vmLabelPrefixes, or put the label into the VM's template and restart the VM"
	if m.MayCount {
		effect = "so it selects this VM only if the label's prefix is in the chart value vmLabelPrefixes"
	}
	return fmt.Sprintf("a selector of MultiNetworkPolicy %s matches the labels of VirtualMachine %s but not those of its pod, %s", m.Policy, m.VM, effect)
}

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

// judge says what the policies of an end do with a connection. direction is "ingress" or "egress".
func (f EndFacts) judge(direction string, daemons *assess.Daemons) ConnectionEnd {
	end := ConnectionEnd{Endpoint: f.Endpoint}
	conclude := func(verdict Access, format string, args ...any) ConnectionEnd {
		end.Verdict = verdict
		end.Message = fmt.Sprintf(format, args...)
		return end
	}
	if f.Unread != nil {
		return conclude(AccessUnknown, "%v", f.Unread)
	}
	if f.Pod == "" {
		return conclude(AccessAllowed, "%s is taken to be a host outside this cluster's DHCP networks, which has no policies", f.Address)
	}
	if doubt := cmp.Or(f.ControllerDoubt, daemons.EnforcementDoubt(f.Node)); doubt != "" {
		return conclude(AccessUnknown, "the policies may not be in force as they are written: %s", doubt)
	}
	var isolated, allowed policyquery.Match
	for _, p := range f.Policies {
		isolates := min(p.selects(), p.isolates(f.Network))
		isolated = max(isolated, isolates)
		if isolates == policyquery.Yes {
			end.IsolatedBy = append(end.IsolatedBy, p.Name)
		}
		for i, match := range p.Rules {
			match = min(match, p.selects(), p.rulesApply())
			allowed = max(allowed, match)
			if match == policyquery.Yes {
				end.AllowedBy = append(end.AllowedBy, PolicyRule{Policy: p.Name, Rule: ruleField(direction, i)})
			}
		}
	}
	switch {
	case isolated == policyquery.No:
		return conclude(AccessAllowed, "no policy restricts the %s of this interface", direction)
	case allowed == policyquery.Yes:
		return conclude(AccessAllowed, "by %s", describePolicyRules(end.AllowedBy))
	case isolated == policyquery.Yes && allowed == policyquery.No:
		return conclude(AccessDenied, "no %s rule of %s allows it", direction, assess.PolicyNames(end.IsolatedBy))
	}
	return conclude(AccessUnknown, "%s", strings.Join(f.doubts(direction), "; "))
}

func ruleField(direction string, index int) string {
	return fmt.Sprintf("spec.%s[%d]", direction, index)
}

func describePolicyRules(rules []PolicyRule) string {
	var texts []string
	for _, r := range rules {
		texts = append(texts, r.Rule+" of MultiNetworkPolicy "+r.Policy)
	}
	return strings.Join(texts, ", and by ")
}

// hasHiddenFault reports whether the controller may have a problem with a policy that the objects don't explain. It may have
// rejected a NAD that conflicts with another, or have left out rules that exceed a limit. A missing NAD doesn't rule that
// out, because one condition stands for all of a policy's problems.
func (p PolicyFacts) hasHiddenFault() bool {
	return p.Failure != "" && p.Invalid == nil
}

// selects says whether the policy selects the end's pod.
func (p PolicyFacts) selects() policyquery.Match {
	if p.LabelsUnread != nil {
		return policyquery.Maybe
	}
	return policyquery.Yes
}

// rulesApply says whether the policy's rules are in force on the end's network.
func (p PolicyFacts) rulesApply() policyquery.Match {
	if p.hasHiddenFault() {
		return min(p.OnNetwork, policyquery.Maybe)
	}
	return p.OnNetwork
}

// isolates says whether the policy isolates an attachment. Whatever its faults, it does if it names the attachment's own NAD.
func (p PolicyFacts) isolates(nadKey string) policyquery.Match {
	if slices.Contains(p.NADs, podnet.NADName(nadKey)) {
		return policyquery.Yes
	}
	return p.rulesApply()
}

// doubts lists what keeps an end's verdict open.
func (f EndFacts) doubts(direction string) (doubts []string) {
	for _, p := range f.Policies {
		rule := slices.Index(p.Rules, policyquery.Maybe)
		switch {
		case p.OnNetwork == policyquery.No:
		case p.LabelsUnread != nil:
			doubts = append(doubts, fmt.Sprintf("MultiNetworkPolicy %s may select this VM: %v", p.Name, p.LabelsUnread))
		case p.OnNetwork == policyquery.Maybe:
			doubts = append(doubts, fmt.Sprintf("MultiNetworkPolicy %s may apply to this network: %v", p.Name, p.NetworkUnread))
		case p.hasHiddenFault():
			doubts = append(doubts, fmt.Sprintf("the controller may not enforce MultiNetworkPolicy %s as it is written: %s", p.Name, p.Failure))
		case rule >= 0:
			doubts = append(doubts, fmt.Sprintf("%s of MultiNetworkPolicy %s may allow it", ruleField(direction, rule), p.Name))
			for _, err := range f.PeerUnread {
				doubts = append(doubts, err.Error())
			}
		}
	}
	return withoutRepeatedTexts(doubts)
}

// notes lists what a reader of an end's policies would not expect.
func (f EndFacts) notes() (notes []string) {
	if f.IsOnlyAudited {
		notes = append(notes, fmt.Sprintf("%s was seen behind this interface, and passes only in audit mode, in which policies still apply", f.Address))
	}
	for _, missed := range f.Missed {
		notes = append(notes, missed.Note())
	}
	for _, p := range f.Policies {
		if note := p.note(); note != "" {
			notes = append(notes, "MultiNetworkPolicy "+p.Name+" "+note)
		}
	}
	return notes
}

func (p PolicyFacts) note() string {
	switch {
	case len(p.NADs) == 0:
		return fmt.Sprintf("has no effect: %v", p.Invalid)
	case p.OnNetwork == policyquery.No && len(p.UnusableNADs) > 0:
		return "has no effect here, and names a NetworkAttachmentDefinition that is missing or invalid: " + strings.Join(p.UnusableNADs, ", ")
	case p.OnNetwork == policyquery.No:
		return ""
	case p.IsPending:
		return "has changed since the controller last reported on it, so OVN may still have its earlier rules"
	case p.Invalid != nil:
		return fmt.Sprintf("is invalid, so none of its rules allows traffic: %v", p.Invalid)
	case p.HasNoCondition && p.Failure == "" && len(p.UnusableNADs) > 0:
		// After a typo in policy-for, the controller retains the policy on the network that it named before.
		return "has no condition that shows whether the controller has applied it, and is taken to be in force here, " +
			"although it names a NetworkAttachmentDefinition that is missing or invalid: " + strings.Join(p.UnusableNADs, ", ")
	case p.HasNoCondition && p.Failure == "":
		return "has no condition that shows whether the controller has applied it, and is taken to be enforced as it is written"
	}
	return ""
}
