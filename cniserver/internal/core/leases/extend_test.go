// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

func TestShouldPublish(t *testing.T) {
	lease := func(at time.Time, length time.Duration) dhcp.Lease {
		if length == 0 {
			return dhcp.Lease{Acquired: at}
		}
		return dhcp.Lease{Acquired: at, Renew: at.Add(length / 2), Expires: at.Add(length)}
	}
	start := time.Now()
	for _, test := range []struct {
		before, after time.Duration // 0 for a lease without end
		want          bool
	}{
		{time.Hour, time.Hour, true},
		{2 * time.Minute, 2 * time.Minute, false},
		{2 * time.Minute, 110 * time.Second, false},
		{time.Hour, 2 * time.Minute, true},
		{2 * time.Minute, 10 * time.Minute, true},
		{2 * time.Minute, 0, true},
		{0, 0, false},
	} {
		if got := shouldWriteRenewalToAnnotation(lease(start, test.before), lease(start.Add(test.before/2), test.after)); got != test.want {
			t.Errorf("from %v to %v: got %v, want %v", test.before, test.after, got, test.want)
		}
	}
}
