// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import "context"

// Lesson is a row of table MAC_Binding.
//
// Deprecated: Use [MACBinding].
type Lesson = MACBinding

// Lessons returns what a learner has observed of a MAC address.
//
// Deprecated: Use [View.MACBindings].
func (v *View) Lessons(routerPort, mac string) []Lesson { return v.MACBindings(routerPort, mac) }

// Unlearn deletes rows that Lessons has returned.
//
// Deprecated: Use [View.RemoveMACBindings].
func (v *View) Unlearn(ctx context.Context, lessons ...Lesson) error {
	return v.RemoveMACBindings(ctx, lessons...)
}
