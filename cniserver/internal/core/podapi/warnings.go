// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// WarnLargeMTU creates an Event about a lease whose MTU the port can't carry, unless the old lease had the same.
func (w *Writer) WarnLargeMTU(ctx context.Context, a state.Attachment, old, now dhcp.Lease) {
	if now.MTU <= a.MTU || now.MTU == old.MTU {
		return
	}
	effect := fmt.Sprintf("the interface stays at %d", a.MTU)
	if a.IsVM() && !a.OVNAnswersGuest() {
		effect = "a guest that uses the server's MTU loses larger packets"
	}
	w.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPMTUTooLarge, fmt.Sprintf(
		"network %s: DHCP server %s sends MTU %d, but the port's MTU is %d: %s; raise the network's mtu, or lower the server's option 26",
		a.Network, now.Server, now.MTU, a.MTU, effect))
}

// WarnIgnoredOptions creates an Event about a lease's unusable options, unless the old lease had the same.
func (w *Writer) WarnIgnoredOptions(ctx context.Context, a state.Attachment, old, now dhcp.Lease) {
	if len(now.Ignored) == 0 || slices.Equal(old.Ignored, now.Ignored) {
		return
	}
	w.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPOptionIgnored, fmt.Sprintf(
		"network %s: DHCP server %s sends values that the node ignores: %s", a.Network, now.Server, joinLimited(now.Ignored, "; ")))
}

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
