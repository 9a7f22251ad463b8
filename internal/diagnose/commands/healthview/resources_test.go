// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
)

func TestOfferOfNodeWithoutDaemonIsShown(t *testing.T) {
	var s Screen
	s.Resources = []healthrules.ResourceHealth{{Name: "lan", OfferedBy: []string{"n1", "n2"}, CannotStartOn: []string{"n2"}}}
	const want = "Offered:    lan by n1; still offered by n2, where pods can't start: cordon it"
	if got := s.resources(); len(got) != 1 || got[0] != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
