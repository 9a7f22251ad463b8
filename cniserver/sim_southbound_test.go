// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// simSouthbound is the table MAC_Binding of a southbound database with at most one learner. It outlasts its controller.
type simSouthbound struct {
	mu sync.Mutex
	// learner is the router port, or "" if there is none.
	learner  string
	bindings []sbdb.MACBinding
	rows     int
	observed func(routerPort, mac string)
}

// learn records the sender of a broadcast. An IP address has one row, which changes only with the MAC address: see
// run_put_mac_binding in controller/pinctrl.c.
func (s *simSouthbound) learn(arp ether.ARP) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mac := arp.SenderMAC.String()
	if s.learner == "" || slices.ContainsFunc(s.bindings, func(b sbdb.MACBinding) bool { return b.IP == arp.Sender && b.MAC == mac }) {
		return
	}
	s.remove(func(b sbdb.MACBinding) bool { return b.IP == arp.Sender })
	s.rows++
	s.bindings = append(s.bindings, sbdb.MACBinding{UUID: fmt.Sprint(s.rows), MAC: mac, IP: arp.Sender, Time: time.Now()})
	s.observed(s.learner, mac)
}

func (s *simSouthbound) remove(matches func(sbdb.MACBinding) bool) {
	for _, b := range s.bindings {
		if matches(b) {
			s.observed(s.learner, b.MAC)
		}
	}
	s.bindings = slices.DeleteFunc(s.bindings, matches)
}

func (s *simSouthbound) WatchMACBindings(observed func(routerPort, mac string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.observed = observed
	for _, b := range s.bindings {
		observed(s.learner, b.MAC)
	}
}

func (s *simSouthbound) SetLearners(routerPorts []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(routerPorts) > 0 {
		s.learner = routerPorts[0]
	}
}

func (s *simSouthbound) MACBindings(_, mac string) []sbdb.MACBinding {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.bindings), func(b sbdb.MACBinding) bool { return b.MAC != mac })
}

func (s *simSouthbound) RemoveMACBindings(_ context.Context, observed ...sbdb.MACBinding) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(func(b sbdb.MACBinding) bool { return slices.Contains(observed, b) })
	return nil
}

// The other tables are empty, so the controller reads from the northbound database whether a port is bound.

func (*simSouthbound) Binding(string) (b sbdb.Binding, known bool)                { return b, false }
func (*simSouthbound) HasVXLAN() (has, known bool)                                { return false, false }
func (*simSouthbound) ForgetMACElsewhere(context.Context, string, int, int) error { return nil }

func (*simSouthbound) ForgetStaleNeighbor(context.Context, string, netip.Addr, time.Time) error {
	return nil
}
