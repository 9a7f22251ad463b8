// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// desiredQoS returns the rules of a QoS while there is an address to which they apply.
func (ps *policyObjects) desiredQoS(k rowgroup.Key) Outcome {
	c := ps.compiled.Get(k).compiled
	for _, set := range c.Sources {
		if ps.members.row(set.Row.Name).Len() > 0 {
			return Outcome{Rows: c.Rows}
		}
	}
	return Outcome{}
}
