// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"slices"

	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// applianceRules returns the rules that keep an attachment within its privileges where OVN can't. They accept nothing, so
// the rules after them apply to all frames that they don't drop.
func applianceRules(a state.Attachment) [][]expr.Any {
	return slices.Concat(routedRules(a), virtualMACRules(a), stationRules(a), broadcastReplyRules(a))
}
