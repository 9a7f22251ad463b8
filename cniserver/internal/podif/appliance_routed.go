// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// routedRules returns the rules for an attachment with routed prefixes.
func routedRules(state.Attachment) [][]expr.Any {
	return nil
}
