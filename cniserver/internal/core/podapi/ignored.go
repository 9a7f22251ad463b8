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

// WarnIgnoredOptions creates an Event about a lease's unusable options, unless the old lease had the same.
func (w *Writer) WarnIgnoredOptions(ctx context.Context, a state.Attachment, old, now dhcp.Lease) {
	if len(now.Ignored) == 0 || slices.Equal(old.Ignored, now.Ignored) {
		return
	}
	w.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPOptionIgnored, fmt.Sprintf(
		"network %s: DHCP server %s sends values that the node ignores: %s", a.Network, now.Server, joinLimited(now.Ignored, "; ")))
}
