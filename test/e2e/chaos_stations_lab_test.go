//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
)

// One VM of the chaos has a macvlan station. It comes and goes with the VM's sandbox. Whenever the guest gets another
// identity, a station with another MAC address has to take its place.

// chaosHypervisor is the number of the workload with the station.
const chaosHypervisor = chaosPods - 2

const chaosStationGrants = `
- {network: lan, stations: 1, namespaces: [default]}`

var localnetStations = chaosPrivilege{chaosStationGrants, func(p *workload, i *chaos.Interface) {
	if s := p.now.station; s != nil {
		i.FurtherAddresses = chaos.Set(i.FurtherAddresses, s.MAC.String())
		i.FurtherSecurity = chaos.Set(i.FurtherSecurity, s.MAC.String(), p.stationAddress(), "0.0.0.0", i.Addr)
		for _, virtual := range p.virtual {
			if netip.MustParseAddr(virtual).Is4() {
				i.FurtherSecurity = chaos.Set(i.FurtherSecurity, virtual)
			}
		}
	}
}}

func chaosStationMAC(identity int) net.HardwareAddr { return stationMAC(byte(1 + identity)) }

// stationAddress returns the address that the workload's station was last given, or says why there is none.
func (p *workload) stationAddress() string {
	events, err := p.now.station.Events()
	if err != nil {
		return err.Error()
	}
	for _, e := range slices.Backward(events) {
		if e.Addr.IsValid() {
			return e.Addr.Addr().String()
		}
	}
	return "no-lease-yet"
}

// replaceStation gives the guest of chaosHypervisor a new station. It doesn't wait for the station's lease.
func (p *workload) replaceStation(ctx context.Context) (err error) {
	isGranted := func(privilege chaosPrivilege) bool { return privilege.grants == chaosStationGrants }
	if p.number != chaosHypervisor || !slices.ContainsFunc(p.privileges, isGranted) {
		return nil
	}
	if err := p.removeStation(ctx, p.now); err != nil {
		return err
	}
	p.made++
	p.now.station, err = p.now.guest.AddStation(ctx, chaosStationMAC(p.identity), fmt.Sprint("station-", p.made))
	if err != nil {
		return err
	}
	return p.now.station.Start(ctx)
}

// removeStation removes the station of a sandbox, if it has one, without a RELEASE.
func (p *workload) removeStation(ctx context.Context, s *sandbox) error {
	station := s.station
	if station == nil {
		return nil
	}
	s.station = nil
	return errors.Join(station.Stop(ctx), p.run.Lab.DelNetns(station.Netns))
}

// addStationFacts adds a fact if the entry or the admission has another station than the guest. It removes the leases of
// stations, which outlast their VM.
func (c *chaosRun) addStationFacts(_ context.Context, got chaos.Facts) error {
	for name, mac := range got {
		for identity := range chaos.Identities {
			if mac == chaosStationMAC(identity).String() {
				delete(got, name)
			}
		}
	}
	if len(c.pods) == 0 {
		return nil // only the residents run
	}
	p := c.pods[chaosHypervisor]
	if p.now == nil || p.now.station == nil {
		return nil
	}
	pod, err := c.GetPod("default", p.podName)
	if err != nil {
		return err
	}
	e, _, err := podnet.EntryIn(pod.Annotations[c.Annotation()], "default/lan")
	mac := p.now.station.MAC.String()
	isListed := len(e.Stations) == 1 && e.Stations[0].MAC == mac && e.Stations[0].Addr.Addr().String() == p.stationAddress()
	if !isListed || !e.Admission.Equal(&podnet.Admission{Admitted: []string{mac}}) {
		got["other stations than "+mac] = fmt.Sprintf("%v with the admission %+v", e.Stations, e.Admission)
	}
	return err
}
