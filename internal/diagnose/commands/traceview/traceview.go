// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package traceview has the result of "trace" for a pod or virtual machine, and prints it.
package traceview

import (
	"cmp"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// Attachment is what is printed for one attachment.
type Attachment struct {
	Pod      string             `json:"pod"`
	Network  string             `json:"network"`
	Findings []tracerow.Finding `json:"findings"`
	Packets  []tracerow.Finding `json:"packets,omitempty"`
	// Needs is what the site must provide.
	Needs []string `json:"needs,omitempty"`
	// Notes says what a reader of the policies would not expect.
	Notes []string `json:"notes,omitempty"`
	// Assessment is the conclusion from all checks.
	Assessment []finding.Finding `json:"assessment"`
	// NotAsked says that the user may not ask the daemons. Status then has the attachment as status lists it.
	NotAsked bool               `json:"notAsked,omitempty"`
	Status   *status.Attachment `json:"status,omitempty"`
	// PoliciesUnread says that such a user could not read the policies either, so that an invalid one may block the pod.
	PoliciesUnread bool `json:"policiesUnread,omitempty"`
}

// Failure returns an error if a check has failed, or if some of the attachment's traffic is lost.
func (t Attachment) Failure() error {
	if stop := cmp.Or(tracerow.Stop(t.Findings), tracerow.Stop(t.Packets)); stop != nil {
		return fmt.Errorf("pod %s, network %s: failed at: %s", t.Pod, t.Network, stop.Place)
	}
	for _, f := range t.Assessment {
		if f.Impact == finding.Outage {
			return fmt.Errorf("pod %s, network %s: outage: %s", t.Pod, t.Network, f.Reason)
		}
	}
	return nil
}
