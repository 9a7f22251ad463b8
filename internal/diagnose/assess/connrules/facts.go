// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package connrules

import (
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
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
