// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package droprules

import (
	"maps"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

func TestEachReasonHasARule(t *testing.T) {
	if got := slices.Sorted(maps.Keys(dropRules)); !slices.Equal(got, dropreason.All()) {
		t.Errorf("there are rules for %v, want one for each of %v", got, dropreason.All())
	}
}
