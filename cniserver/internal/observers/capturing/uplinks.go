// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// uplinksTimeout is how long Open vSwitch's database may take to name the uplinks. An ADD may be waiting.
const uplinksTimeout = 2 * time.Second

// uplinks are those of one physical network.
type uplinks struct {
	// devices has the names of those that can be captured, by interface index.
	devices map[int]string
	// note describes all of them.
	note string
}

// findUplinks reads the uplinks of the ports' physical networks, and notes what has changed.
func (s *session) findUplinks(ctx context.Context) {
	for network := range s.physicalNetworks() {
		found, err := s.readUplinks(ctx, network)
		if ctx.Err() != nil {
			return
		}
		s.change(func() {
			known := s.selection.uplinks[network]
			if err != nil && len(known.devices) > 0 {
				return // The devices outlast a restart of the database.
			}
			if err != nil {
				found.note = fmt.Sprintf("no uplink of physical network %q is captured: %v", network, err)
			}
			if found.note != known.note {
				s.note("%s", found.note)
			}
			s.selection.uplinks[network] = found
		})
	}
}

func (s *session) physicalNetworks() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	networks := map[string]bool{}
	for _, p := range s.selection.ports {
		if !p.segment.IsRouted() {
			networks[p.segment.PhysicalNetwork] = true
		}
	}
	return networks
}

func (s *session) readUplinks(ctx context.Context, network string) (uplinks, error) {
	ctx, cancel := context.WithTimeout(ctx, uplinksTimeout)
	defer cancel()
	members, err := s.cfg.Uplinks(ctx, network)
	if err != nil {
		return uplinks{}, err
	}
	if len(members) == 0 {
		return uplinks{note: fmt.Sprintf("found no uplink of physical network %q", network)}, nil
	}
	devices := map[int]string{}
	var names []string
	for _, m := range members {
		index, err := s.socket.indexOf(m.Name)
		remark := ""
		switch {
		case m.BypassesKernel:
			remark = " (not captured: it bypasses the kernel)"
		case err != nil:
			remark = fmt.Sprintf(" (not captured: %v)", err)
		case m.IsDown:
			remark = " (no link)"
			devices[index] = m.Name
		default:
			devices[index] = m.Name
		}
		names = append(names, m.Name+remark)
	}
	slices.Sort(names)
	return uplinks{devices, fmt.Sprintf("physical network %q has the uplink %s", network, strings.Join(names, " and "))}, nil
}
