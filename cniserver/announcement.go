// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
)

// macAnnouncement writes the first entry of one ADD while the following steps plug the pod in. They don't need the entry,
// and with an admission webhook the write takes longer than all of them.
type macAnnouncement struct {
	publish  func(context.Context, *state.Add) error
	withdraw func(context.Context, state.Attachment) error

	writing panics.Group
	// waited keeps a panic of the write from being repeated in the undo.
	waited sync.Once
	err    error
}

// begin starts the write. For an ADD that needs a grant it also finishes the write, because the next step would otherwise
// read the controller's answer to an earlier request.
func (m *macAnnouncement) begin(ctx context.Context, a *state.Add) error {
	if a.Static != nil {
		return m.publish(ctx, a)
	}
	planned := *a // The following steps change the original.
	a.ReadPod = nil
	m.writing.Go(func() { m.err = m.publish(ctx, &planned) })
	return nil
}

// await returns the result of the write.
func (m *macAnnouncement) await(context.Context, *state.Add) error {
	m.waited.Do(m.writing.Wait)
	// Error: … is forbidden: ValidatingAdmissionPolicy … denied request: …
	// Remedy: The policy has rejected the node daemon's write of the pod's annotation. If it is one of your own, exempt the
	// service accounts `ovn-dhcp-ipam-node` and `ovn-dhcp-ipam-controller`.
	return m.err
}

// undo removes the entry. It first waits for a write that is under way, which would bring the entry back.
func (m *macAnnouncement) undo(ctx context.Context, a state.Attachment) error {
	m.waited.Do(m.writing.Wait)
	return m.withdraw(ctx, a)
}
