// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// CheckOverdue is dhcp.KeeperConfig.CheckOverdue. It applies decideLease to a guest that OVN answers.
func (g *Tracker) CheckOverdue(ctx context.Context, key string, lease dhcp.Lease, renew func(context.Context) error) (lossCause string) {
	a, ok := g.attachments.Get(key)
	if !ok {
		return "the attachment is gone"
	}
	c := &leaseCheck{leaseFacts: leaseFacts{standing: expired, isLastCall: true}, lease: lease, mac: a.HardwareAddr(), renew: renew}
	_, ended := g.ports.checkLease(ctx, a, c)
	return ended.Cause
}
