// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import "testing"

// The database would reject all rows of a network for one name that is too long.
func TestACLNamesFit(t *testing.T) {
	for _, name := range purposes {
		if name == "" || len(name) > maxACLName {
			t.Errorf("the name %q has %d bytes, want 1 to %d", name, len(name), maxACLName)
		}
	}
}
