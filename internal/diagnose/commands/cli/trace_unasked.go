// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/traceview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// addWhatTheAPIKnows completes the trace of a user who may not ask the daemons with what status shows.
func addWhatTheAPIKnows(ctx context.Context, d daemons, e evidence.Evidence, t *traceview.Attachment) {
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
