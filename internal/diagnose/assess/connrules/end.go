// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package connrules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
	if doubt := daemons.PolicyDoubt(f.Node); doubt != "" {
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
