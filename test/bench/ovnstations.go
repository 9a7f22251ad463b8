// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const hypervisorRequest = `{"appliance":{"stations":32}}`

func hypervisorKind() applianceKind {
	return applianceKind{
		name:   "a guest that may have stations",
		grants: fmt.Sprintf("- {network: %s, stations: 32, namespaces: [default]}\n", network),
		start: func(s *ovnSite, ctx context.Context, a attachment) error {
			_, err := s.startAppliance(ctx, a, hypervisorRequest)
			return err
		},
	}
}

// measureStations measures the start of further stations behind one guest.
func (s *ovnSite) measureStations(ctx context.Context, t *table, guest ovnCosts) error {
	progress("ovn: stations")
	vm := s.next()
	networks, err := s.startAppliance(ctx, vm, hypervisorRequest)
	if err != nil {
		return fmt.Errorf("a guest with stations: %w", err)
	}
	var costs ovnCosts
	var listed []string
	shared := vm.addr
	for range s.samples {
		station := s.next()
		err := s.daemons.measure(ctx, &costs, func() (err error) {
			listed, err = s.startStation(ctx, vm, station, networks, shared, listed)
			return err
		})
		if err != nil {
			return fmt.Errorf("a station: %w", err)
		}
		shared += " " + station.addr
	}
	t.add(costs.beside("a station", "an ordinary guest", guest, 0)...)
	t.add(costs.recomputeRows("a station", "an ordinary guest", guest)...)
	return s.unplug(ctx, vm)
}

// startStation adds a station to those in a guest's annotation as the node does: first open, and then with its lease. It
// returns the new list. shared are the addresses of the guest and of the older stations.
func (s *ovnSite) startStation(ctx context.Context, vm, a attachment, networks, shared string, older []string) (listed []string, err error) {
	for _, step := range []struct{ station, security string }{
		{fmt.Sprintf(`{"mac":%q,"state":"open"}`, a.mac), anyAddress},
		{fmt.Sprintf(`{"mac":%q,"state":"bound","address":"%s/8"}`, a.mac, a.addr), a.addr + " " + noAddress + " " + shared},
	} {
		listed = append(slices.Clip(older), step.station)
		if err := s.putGuest(vm, withEntryFields(networks, `"stations":[`+strings.Join(listed, ",")+"]")); err != nil {
			return nil, err
		}
		if _, err := s.Sbctl(ctx, "wait-until", "Port_Binding", vm.port(), fmt.Sprintf("port_security{>=}%q", a.mac+" "+step.security)); err != nil {
			return nil, err
		}
		if err := s.daemons.settle(ctx); err != nil {
			return nil, err
		}
	}
	return listed, nil
}
