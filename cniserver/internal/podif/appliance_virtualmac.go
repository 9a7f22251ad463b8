// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// virtualMACRules returns the rules for an attachment with virtual MAC addresses.
func virtualMACRules(state.Attachment) [][]expr.Any {
	return nil
}
