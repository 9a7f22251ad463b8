// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// addWhatTheAPIKnows completes the trace of a user who may not ask the daemons with what status shows.
func (t *tracedAttachment) addWhatTheAPIKnows(ctx context.Context, d daemons, e assess.Evidence) {
	isForbidden := apierrors.IsForbidden(e.NodeError) || apierrors.IsForbidden(e.ControllerError) // The other may have no pod.
	if !isForbidden || e.Node != nil || e.Controller != nil {
		return
	}
	t.NotAsked = true
	l := newLister(ctx, d.api, statusOptions{daemonNamespace: d.namespace})
	l.begin(e.Namespace)
	for _, a := range l.attachments(e.Subject, func(a status.Attachment) bool { return a.Network == e.NADKey }) {
		t.Status = new(a.At(time.Now()))
		t.Assessment = assess.WithListed(t.Assessment, t.Status.Findings)
	}
	t.PoliciesUnread = l.policies.isUnread
}

// shown returns the checks that get a line. Without the daemons, one line stands for all that have no result.
func (t tracedAttachment) shown(rows []tracerow.Finding) []tracerow.Finding {
	return slices.DeleteFunc(slices.Clone(rows), func(row tracerow.Finding) bool { return t.NotAsked && row.Verdict == assess.Unknown })
}

// unaskedLines returns the lines that take the place of the checks which need the daemons.
func (t tracedAttachment) unaskedLines(width int) (text string) {
	if !t.NotAsked {
		return ""
	}
	if a := t.Status; a != nil && a.MAC != "" {
		recorded := fmt.Sprintf("MAC address %s, reachability: %s", a.MAC, a.Reachability)
		if a.Audit != nil {
			recorded += ", audit mode: " + a.Audit.State
		}
		text = plaintext.Wrap("last recorded: ", recorded, width)
	}
	all := slices.Concat(t.Findings, t.Packets)
	unchecked := plaintext.Count(len(all)-len(t.shown(all)), "step")
	if t.PoliciesUnread {
		unchecked += ", including the policies"
	}
	return text + fmt.Sprintf("not checked: %s, for lack of rights such as pods/exec on the daemons\n", unchecked)
}
