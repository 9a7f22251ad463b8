// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"
)

func (s *southboundFake) HasVXLAN() (has, known bool) { return false, true }

// encapsFake is a southbound database that knows only its encapsulations.
type encapsFake struct {
	southbound
	vxlan, connected bool
}

func (e encapsFake) HasVXLAN() (has, known bool) { return e.vxlan, e.connected }

func TestKeyShortage(t *testing.T) {
	for _, test := range []struct {
		sb   encapsFake
		pods int
		want string
	}{
		{encapsFake{vxlan: true, connected: true}, 2045, ""},
		{encapsFake{vxlan: true, connected: true}, 2046, "only 2047 ports"},
		{encapsFake{connected: true}, 32765, ""},
		{encapsFake{connected: true}, 32766, "only 32767 ports"},
		{encapsFake{}, 32766, ""},
	} {
		l := &loop{learning: learning{sb: test.sb}}
		got := l.keyShortage(test.pods)
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v: keyShortage(%d) = %q, want %q", test.sb, test.pods, got, test.want)
		}
	}
}
