// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnierr

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// None is the text for something that is missing.
const None = "none"

// Expect returns an error unless expected is one of the values in found.
func Expect(what, expected string, found ...string) error {
	if slices.Contains(found, expected) {
		return nil
	}
	return fmt.Errorf("%s: expected %s, found %s", what, expected, cmp.Or(strings.Join(found, ", "), None))
}
