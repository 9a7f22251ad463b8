// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// stationRules returns the rules for an attachment with further stations.
func stationRules(state.Attachment) [][]expr.Any {
	return nil
}
