// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

const (
	// MACBindingLifetime is the age at which the controller removes a MAC binding.
	MACBindingLifetime = 5 * time.Minute
	// ovnAgeThreshold is the age at which OVN itself removes a MAC binding, in case no controller is running. After 3/16
	// of this time, ovn-controller 26.03 begins to probe the address and to refresh the timestamp, which then no longer
	// shows when the guest claimed the address. MACBindingLifetime must be shorter than that.
	ovnAgeThreshold = time.Hour
)

// ExpiredMACBindings returns the bindings that have reached MACBindingLifetime, and the time at which the next of the
// others expires. next is zero if none will. Bindings without a timestamp are left to OVN's own aging.
func ExpiredMACBindings(now time.Time, bindings []sbdb.MACBinding) (expired []sbdb.MACBinding, next time.Time) {
	for _, b := range bindings {
		if b.Time.IsZero() {
			continue
		}
		end := b.Time.Add(MACBindingLifetime)
		switch {
		case !end.After(now):
			expired = append(expired, b)
		case next.IsZero() || end.Before(next):
			next = end
		}
	}
	return expired, next
}
