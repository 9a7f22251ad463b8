// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// EntryLacksNICFields reports whether a virtual machine's annotation entry lacks the fields that identify its NIC. Older versions
// didn't write them.
func (w *Writer) EntryLacksNICFields(a state.Attachment, annotation string) bool {
	if !a.IsVM() || a.State != state.Live {
		return false
	}
	e, ok, err := w.annotation.EntryIn(annotation, a.NADKey)
	return ok && err == nil && e.NIC != a.NIC() && !w.attachments.IsReplaced(a)
}

// AddNICFieldsToEntry adds the fields that identify a VM's NIC to its entry in the pod's annotation, if they are missing.
func (w *Writer) AddNICFieldsToEntry(ctx context.Context, a state.Attachment, annotation string) error {
	if !w.EntryLacksNICFields(a, annotation) {
		return nil
	}
	_, err := w.editEntry(ctx, a, func(e *podnet.Entry) bool {
		changed := e.NIC != a.NIC()
		e.NIC = a.NIC()
		return changed
	})
	return err
}
