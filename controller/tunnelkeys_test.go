// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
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
		l := &loop{learning: learningState{sb: test.sb}}
		got := l.keyShortage(test.pods)
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v: keyShortage(%d) = %q, want %q", test.sb, test.pods, got, test.want)
		}
	}
}

// TestPortsWithoutBindingShareARound creates ports one after the other while ovn-northd is stopped.
func TestPortsWithoutBindingShareARound(t *testing.T) {
	l := &loop{state: derive.New(derive.Options{})}
	now := time.Now()
	for range 2 {
		began := now
		for _, pod := range []string{"a", "b", "c"} {
			l.tunnelKeyProblems(now, rowgroup.Port("default/lan", "default", pod))
			now = now.Add(time.Millisecond)
		}
		var ok bool
		now, ok = l.state.NextDue()
		if !ok || now.Sub(began) != bindWithin {
			t.Fatalf("the ports are checked again after %v (%t), want %v", now.Sub(began), ok, bindWithin)
		}
		l.state.BeginRound(now)
		if at, ok := l.state.NextDue(); ok {
			t.Fatalf("another round is due %v later, want one for all ports", at.Sub(now))
		}
	}
}
