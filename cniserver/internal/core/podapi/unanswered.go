// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// WarnStaticAddressNotOffered creates an Event if the guest can't learn its static address by DHCP.
func (w *Writer) WarnStaticAddressNotOffered(ctx context.Context, a state.Attachment) {
	if message := staticAddressNotOfferedMessage(a); message != "" {
		w.Event(ctx, a, corev1.EventTypeNormal, podevent.StaticAddressNotOffered, message)
	}
}

// staticAddressNotOfferedMessage returns the message for a guest with a static address on a switch with a DHCP relay, where OVN
// answers no DHCP requests. It returns "" for other attachments.
func staticAddressNotOfferedMessage(a state.Attachment) string {
	if !a.IsVM() || !a.IsStatic() || !a.Segment().IsRouted() {
		return ""
	}
	return fmt.Sprintf("on %s, the guest's DHCP client gets no answer: configure its static address %s inside the guest", a.Segment(), a.Static.IPv4())
}
