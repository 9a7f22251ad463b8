// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"context"
	"errors"
	"net/netip"
	"testing"
)

// TestRetryAfterDecline checks when an ADD starts over.
func TestRetryAfterDecline(t *testing.T) {
	first := &Error{Addr: netip.MustParseAddr("192.0.2.1"), Declined: true}
	second := &Error{Addr: netip.MustParseAddr("192.0.2.2"), Declined: true}
	for name, attempts := range map[string][]error{
		"two addresses are taken": {first, second, nil},
		"the server insists":      {first, second, first},
		"it can't decline":        {&Error{}},
		"another error follows":   {first, context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			made := 0
			err := Retry(t.Context(), func(*Error) error {
				made++
				return attempts[made-1]
			})
			if made != len(attempts) || !errors.Is(err, attempts[made-1]) {
				t.Errorf("error %v after %d attempts", err, made)
			}
		})
	}
}
