// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These tests check "A running VM keeps its address" in docs/concepts/leases.md.

const simLeaseTime = 8 * time.Minute

// leaseUser is a guest, or one of its stations, that has got a lease and never renews it.
type leaseUser struct {
	*simulation
	host *simnet.Host
	vm   *simWorkload
}

func simulateLeaseUser(t *testing.T, isStation bool, scenario func(leaseUser)) {
	simulateLeaseUserIn(t, usualNoise, isStation, scenario)
}

func simulateLeaseUserIn(t *testing.T, noise simnet.Noise, isStation bool, scenario func(leaseUser)) {
	simulate(t, 1, noise, func(s *simulation) {
		s.DHCP.SetLeaseTime(simLeaseTime)
		u := leaseUser{simulation: s, vm: s.addGuest(func(a *state.Attachment) {
			if one := (podnet.Privileges{Stations: 1}); isStation {
				a.Static = &podnet.Static{Appliance: &podnet.Appliance{Privileges: one}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: one}}}
			}
		})}
		u.host = u.vm.Host
		if isStation {
			u.startStation()
		}
		s.waitUpTo(time.Minute)
		scenario(u)
	})
}

func simulateGuestAndStation(t *testing.T, name string, scenario func(leaseUser)) {
	t.Run(name+"/guest", func(t *testing.T) { simulateLeaseUser(t, false, scenario) })
	t.Run(name+"/station", func(t *testing.T) { simulateLeaseUser(t, true, scenario) })
}

func (u *leaseUser) startStation() {
	mac := u.NewMAC()
	admit := func(old string) (string, error) {
		return entry.Edit(podnet.Annotation, old, simNADKey, func(e *podnet.Entry) { e.Admission = &podnet.Admission{Admitted: []string{mac.String()}} })
	}
	u.DHCP.Ignore(mac) // Port security would drop the station's frames until it is admitted.
	u.host = u.vm.port.AddHost(mac)
	u.host.StartDHCP()
	u.within(time.Minute, "the station's admission", func() bool {
		a := u.vm.record
		return len(u.entryOf(u.vm).Stations) > 0 && u.api.AnnotatePod(u.t.Context(), a.Namespace, a.Pod, a.UID, podnet.Annotation, admit) == nil
	})
	u.DHCP.Ignore(nil)
	u.within(time.Minute, "the station's lease", u.hasAddress)
}

func (u leaseUser) isListedIn(e podnet.Entry) bool {
	addr := u.host.Addr()
	return addr.IsValid() && (e.Leased().Addr() == addr || len(e.Stations) > 0 && e.Stations[0].Addr.Addr() == addr)
}

func (u leaseUser) hasAddress() bool { return u.isListedIn(u.entryOf(u.vm)) }
func (u leaseUser) hasLease() bool   { return u.DHCP.HasLease(u.host.MAC) }
func (u leaseUser) isOverdue() bool  { return u.leaseProblemsOf(u.vm) == podevent.DHCPLeaseOverdue }

// release repeats its message, since frames get lost.
func (u leaseUser) release() {
	for range 3 {
		u.host.SendDHCP(dhcpv4.MessageTypeRelease, u.host.Addr())
		time.Sleep(usualNoise.FrameGap)
	}
}

func (u leaseUser) restartDaemon() {
	time.Sleep(2 * time.Second)
	u.stopDaemon()
	u.startDaemon()
}

func (u leaseUser) checkNeverCutOff() {
	u.t.Helper()
	var listed []bool
	for _, pod := range u.api.Versions(u.vm.record.Pod) {
		listed = append(listed, u.isListedIn(u.entryIn(pod)))
	}
	if !slices.Equal(slices.Compact(listed), []bool{false, true}) {
		u.t.Errorf("%s was taken from the entry; Events: %q", u.host.Addr(), u.api.Events())
	}
}

func (u leaseUser) checkEvent(text string) {
	u.t.Helper()
	u.within(10*time.Second, "an Event with "+text, func() bool { return strings.Contains(strings.Join(u.api.Events(), "\n"), text) })
}

func TestPromisedLeaseWhileInUse(t *testing.T) {
	outage := func(u leaseUser) {
		u.DHCP.SetPaused(true)
		time.Sleep(simLeaseTime)
		u.restartDaemon()
		time.Sleep(3 * time.Minute)
		if !u.isOverdue() {
			u.t.Error("no problem is reported during the outage")
		}
		u.DHCP.LoseLeases()
		u.DHCP.SetPaused(false)
	}
	nak := func(u leaseUser) {
		u.DHCP.LoseLeases()
		u.host.SendDHCP(dhcpv4.MessageTypeRequest, u.host.Addr())
		time.Sleep(simLeaseTime) // The REQUEST or its NAK may have been lost.
	}
	loseLeases := func(u leaseUser) {
		u.DHCP.LoseLeases()
		time.Sleep(simLeaseTime)
	}
	for name, faults := range map[string][]func(leaseUser){
		"release":             {leaseUser.release},
		"release and restart": {leaseUser.release, leaseUser.restartDaemon},
		"release and outage":  {leaseUser.release, outage},
		"NAK to the guest":    {nak},
		"NAK to the node":     {loseLeases},
		"outage":              {outage},
	} {
		simulateGuestAndStation(t, name, func(u leaseUser) {
			for _, fault := range faults {
				fault(u)
			}
			u.within(90*time.Second, "a new lease", func() bool { return u.hasLease() && !u.isOverdue() })
			time.Sleep(simLeaseTime)
			if !u.hasLease() {
				u.t.Error("the new lease was not renewed")
			}
			u.checkNeverCutOff()
		})
	}
}

func TestPromisedEndsOfUse(t *testing.T) {
	for cause, fault := range map[string]func(leaseUser){
		"refuses the address": func(u leaseUser) { u.DHCP.Renumber(u.host.MAC) },
		"answers others":      func(u leaseUser) { u.DHCP.Ignore(u.host.MAC) },
		"another host has": func(u leaseUser) {
			u.DHCP.SetPaused(true)
			u.AddHost(u.NewMAC(), u.host.Addr())
		},
	} {
		simulateGuestAndStation(t, cause, func(u leaseUser) {
			fault(u)
			time.Sleep(time.Until(u.DHCP.Acks(u.host.MAC)[0].Add(simLeaseTime - 5*time.Second)))
			u.checkNeverCutOff()
			limit := 3 * time.Minute
			if cause == "another host has" {
				// During an outage, a station looks for other hosts only in its turns, which it shares with its guest. One probe may be lost.
				limit *= 2
			}
			u.within(limit, "the loss of the address", func() bool { return !u.hasAddress() })
			u.checkEvent(cause)
		})
	}
}

// TestSlowPortIsNoLossyServer has a node whose new ports lose their first frames, and a server that ignores one guest.
func TestSlowPortIsNoLossyServer(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		s.node.OwnPortDelay = 100 * time.Millisecond
		s.DHCP.SetLeaseTime(simLeaseTime)
		u := leaseUser{simulation: s, vm: s.addGuest(func(*state.Attachment) {})}
		u.host = u.vm.Host
		s.DHCP.Ignore(u.host.MAC)
		s.within(simLeaseTime+time.Minute, "the loss of the address", func() bool { return !u.hasAddress() })
		u.checkEvent("answers others")
	})
}

func TestCorrectedReservationEndsRefusal(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.DHCP.Renumber(u.host.MAC)
		time.Sleep(2 * simLeaseTime)
		reported := len(u.api.Events())
		u.restartDaemon()
		time.Sleep(30 * time.Minute)
		if further := u.api.Events()[reported:]; u.hasAddress() || len(further) > 0 {
			u.t.Errorf("the refused guest has %v, and the further Events %q", u.entryOf(u.vm).Addrs, further)
		}
		u.DHCP.Reserve(u.host.MAC, u.host.Addr())
		u.within(7*time.Minute, "the address, within two checks", func() bool { return u.hasAddress() && u.hasLease() })
		u.checkEvent("guest now has " + u.host.Addr().String())
	})
}

func TestOpenPortIsExplainedByRelease(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.release()
		u.host.SetPaused(true)
		time.Sleep(time.Minute)
		u.checkEvent("has ended the guest's lease, and it was not seen getting another")
	})
}

func TestGuestThatShutsDownFreesItsLease(t *testing.T) {
	for _, lingers := range []time.Duration{0, 5 * time.Second, 90 * time.Second} {
		simulateLeaseUser(t, false, func(u leaseUser) {
			u.release()
			time.Sleep(lingers)
			u.host.SetPaused(true)
			u.within(90*time.Second, "the end of the lease", func() bool { return !u.hasAddress() && !u.hasLease() })
			u.checkEvent("has stopped using")

			time.Sleep(simLeaseTime)
			u.host.SetPaused(false)
			u.host.Ping(u.Gateway.Addr())
			u.within(10*time.Second, "a lease for the rebooted guest", func() bool { return u.hasAddress() && u.hasLease() })
		})
	}
}

func TestDELRepeatsReleaseOfGuest(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.release()
		u.within(20*time.Second, "a new lease", func() bool { return u.entryOf(u.vm).DHCP.Renewal.ByNode })
		u.must(u.daemon.guests.Forget(u.t.Context(), u.vm.record))
		u.within(time.Second, "the RELEASE", func() bool { return !u.hasLease() })
	})
}

func TestRepeatedReleasesKeepNoRefusedAddress(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.DHCP.Renumber(u.host.MAC)
		u.within(90*time.Second, "the loss of the address", func() bool {
			u.release()
			return !u.hasAddress()
		})
	})
}

func TestReleaseGainsNoOtherAddress(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		other := u.NewAddr()
		u.DHCP.SetPaused(true)
		u.release()
		u.host.SendDHCP(dhcpv4.MessageTypeRelease, other)
		u.host.AddAddr(other)
		time.Sleep(simLeaseTime)
		if e := u.entryOf(u.vm); e.DHCP.State != podnet.StateBound || len(e.Addrs) != 1 || !u.hasAddress() {
			u.t.Errorf("the entry is %s with %v, want it bound to %s", e.DHCP.State, e.Addrs, u.host.Addr())
		}
	})
}

func TestFullNodeOutlastsServer(t *testing.T) {
	simulate(t, 1, usualNoise, func(s *simulation) {
		s.DHCP.SetLeaseTime(2 * time.Minute)
		for range 40 {
			s.addGuest()
		}
		s.DHCP.SetPaused(true)
		time.Sleep(5 * time.Minute)
		s.DHCP.LoseLeases()
		s.DHCP.SetPaused(false)
		time.Sleep(2 * time.Minute)
		for _, w := range s.workloads {
			if !s.DHCP.HasLease(w.MAC) {
				s.t.Errorf("%s has no new lease", w.record.Pod)
			}
			s.checkStayedBound(w)
		}
	})
}

// TestUseThroughSiblingKeepsLease has a bond release its lease, and go on through its other NIC.
func TestUseThroughSiblingKeepsLease(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		sibling := u.vm.record
		sibling.IfName = "net2"
		sibling.HostIfName = "sibling"
		sibling.NADKey += "/1"
		sibling.MAC = u.NewMAC().String()
		u.node.AddPort(sibling.HostIfName).AddHost(sibling.HardwareAddr(), u.host.Addr())
		u.must(u.daemon.attachments.Put(sibling.Key(), sibling))
		u.release()
		u.host.SetPaused(true)
		time.Sleep(simLeaseTime)
		u.checkNeverCutOff()
	})
}

func TestStationThatShutsDownFreesItsLease(t *testing.T) {
	simulateLeaseUser(t, true, func(u leaseUser) {
		u.release()
		u.within(time.Minute, "a new lease", u.hasLease)
		u.host.SetPaused(true)
		u.within(3*time.Minute, "the end of the lease", func() bool { return !u.hasAddress() && !u.hasLease() })
	})
}

func TestMigratedStationKeepsIdentity(t *testing.T) {
	simulateLeaseUser(t, true, func(u leaseUser) {
		a, _ := u.daemon.attachments.Get(u.vm.record.Key())
		got := podapi.MigratedStations(time.Now(), u.entryOf(u.vm), 1, time.Time.UTC)[0].Port.Lease.GuestIdentity
		if want := a.Stations[0].Port.Lease.GuestIdentity; got == "" || got != want {
			u.t.Errorf("got the identity %q, want %q", got, want)
		}
	})
}
