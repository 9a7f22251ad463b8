// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"fmt"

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
