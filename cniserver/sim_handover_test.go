// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// migrateTo moves the VM to an empty node, which is the simulation's node from then on.
func (u leaseUser) migrateTo(node *simnet.Node) {
	u.stopDaemon()
	e := u.entryOf(u.vm)
	u.node = node
	u.stateDir = u.t.TempDir()
	u.startDaemon()

	annotation, err := podnet.WithEntry("", simNADKey, podnet.Entry{
		MAC: e.MAC, IPAMMode: e.IPAMMode, Role: e.Role, Addrs: e.Addrs, Gateways: e.Gateways, DHCP: e.DHCP,
		Static: e.Static, Stations: e.Stations, Admission: e.Admission,
	})
	u.must(err)
	pod := cnitest.Launcher("target", -1, annotation)
	pod.Spec.NodeName = simNodeName
	a := u.vm.record
	a.VM = podnet.VMName(pod)
	a.SourceVM = a.Namespace + "/" + a.VM
	a.Watched = &state.GuestPort{State: podapi.MigratedState(time.Now(), e.MAC, e, time.Time.UTC), Awaited: true, SourcePod: a.Pod, SourceNADKey: simNADKey}
	a.Pod = pod.Name
	a.UID = pod.UID
	a.Netns = u.stateDir // It exists, but is no network namespace.
	u.vm.record = a
	u.vm.port = node.AddPort(a.HostIfName)
	u.must(u.daemon.attachments.Put(a.Key(), a))
	u.must(u.daemon.guests.Resume(a))
	u.api.Put(pod)
	time.Sleep(time.Second)

	u.vm.port.TakeOver(slices.Compact([]*simnet.Host{u.vm.Host, u.host})...)
	u.vm.SendRARP()
	u.within(10*time.Second, "the arrival", func() bool { return u.entryOf(u.vm).Migration != nil })
}

// leaseStates leads a client to each state that lasts.
var leaseStates = map[string]func(leaseUser){
	"leased":               func(leaseUser) {},
	"renewed by the node":  leaseUser.outliveLease,
	"released, but in use": leaseUser.release,
	"released": func(u leaseUser) {
		u.release()
		u.host.SetPaused(true)
	},
	"unanswered": func(u leaseUser) {
		u.DHCP.SetPaused(true)
		u.renewTwice()
	},
	"unanswered by a server that runs": func(u leaseUser) {
		u.DHCP.Ignore(u.host.MAC)
		u.renewTwice()
	},
	"rebooted in an outage": func(u leaseUser) {
		u.DHCP.SetPaused(true)
		u.host.StartOver()
	},
	"refused": func(u leaseUser) {
		u.reserveOther()
		u.missNAK()
	},
	"ignored": func(u leaseUser) {
		u.DHCP.Ignore(u.host.MAC)
		time.Sleep(time.Until(u.leaseEnd()) - longLeaseTime/8)
	},
	"refused by a new server": func(u leaseUser) {
		u.replaceServer()
		u.reserveOther()
		time.Sleep(time.Until(u.leaseEnd()) - longLeaseTime/8)
	},
	"in use elsewhere": func(u leaseUser) {
		u.DHCP.SetPaused(true)
		u.AddHost(u.NewMAC(), u.host.Addr())
	},
}

func (u leaseUser) outliveLease() { time.Sleep(time.Until(u.leaseEnd())) }

// addressesAndFindings returns what must not change in a handover.
func (u leaseUser) addressesAndFindings() string {
	e := u.entryOf(u.vm)
	addrs := e.Addrs
	for _, s := range e.Stations {
		if s.Addr.IsValid() {
			addrs = append(addrs, s.Addr)
		}
	}
	return fmt.Sprint(addrs, " ", u.leaseFindings(u.vm))
}

var handovers = map[string]func(leaseUser){
	"restart":   leaseUser.restartDaemon,
	"migration": func(u leaseUser) { u.migrateTo(u.AddNode("node2")) },
}

// TestHandoverChangesNothing restarts the daemon or migrates the VM in each state of a lease, before and after its expiry.
func TestHandoverChangesNothing(t *testing.T) {
	for state, reach := range leaseStates {
		for kind, handOver := range handovers {
			for _, isExpired := range []bool{false, true} {
				simulateGuestAndStation(t, fmt.Sprintf("%s/%s/expired=%t", state, kind, isExpired), func(u leaseUser) {
					if !isExpired {
						u.takeLongLease()
					}
					reach(u)
					if isExpired {
						u.outliveLease()
					}
					time.Sleep(9 * time.Minute)
					u.waitUpTo(time.Minute)
					u.checkUnchangedBy(handOver)
				})
			}
		}
	}
}

func (u leaseUser) checkUnchangedBy(handOver func(leaseUser)) {
	want := u.addressesAndFindings()
	handOver(u)
	for second := range 240 {
		if got := u.addressesAndFindings(); got != want {
			u.t.Fatalf("after %d seconds:\n%s\nbefore:\n%s", second, got, want)
		}
		time.Sleep(time.Second)
	}
}

// TestMigrationWithLateWatchKeepsFinding lets the target write its own findings before its watch shows those that the guest has brought.
func TestMigrationWithLateWatchKeepsFinding(t *testing.T) {
	simulateGuestAndStation(t, "rebooted in an outage", func(u leaseUser) {
		u.takeLongLease()
		leaseStates["rebooted in an outage"](u)
		u.awaitFinding(5*time.Minute, podevent.DHCPNoLease)
		time.AfterFunc(time.Second/2, func() { u.api.WatchLag.Store(int64(20 * time.Second)) }) // The target has seen its pod by then.
		u.checkUnchangedBy(handovers["migration"])
	})
}

// TestHandoverRightAfterNAK comes before the node has asked whether the guest still uses its address.
func TestHandoverRightAfterNAK(t *testing.T) {
	for kind, handOver := range handovers {
		simulateGuestAndStation(t, kind, func(u leaseUser) {
			u.takeLongLease()
			end := u.leaseEnd()
			u.reserveOther()
			u.missNAK()
			u.waitUpTo(10 * time.Second)
			handOver(u)
			time.Sleep(5 * time.Minute)
			if !u.hasAddress() || u.leaseEnd().Sub(end).Abs() > 2*time.Second {
				u.t.Errorf("got %s until %v, want the lease until %v", u.addressesAndFindings(), u.leaseEnd(), end)
			}
		})
	}
}

func TestMigrationToPortThatInspectsARP(t *testing.T) {
	simulateGuestAndStation(t, "inspection", func(u leaseUser) {
		target := u.AddNode("node2")
		isBound := map[string]bool{}
		target.Drop(func(f simnet.Frame) bool {
			sender := net.HardwareAddr(f.Bytes[6:12]).String()
			if m := dhcpIn(f); m != nil {
				isBound[sender] = isBound[sender] || m.ClientHWAddr.String() == sender
				return false
			}
			return f.IsOutgoing && !isBound[sender]
		})
		u.migrateTo(target)
		u.within(5*time.Second, "the gateway's reply", func() bool { return u.host.Ping(u.Gateway.Addr()) })
	})
	simulate(t, 1, simnet.Noise{}, func(s *simulation) { // A plain port needs no request.
		w := s.addGuest()
		u := leaseUser{simulation: s, host: w.Host, vm: w}
		acks := len(u.DHCP.Acks(u.host.MAC))
		u.migrateTo(u.AddNode("node2"))
		time.Sleep(time.Minute)
		if further := u.DHCP.Acks(u.host.MAC)[acks:]; len(further) > 0 {
			u.t.Errorf("the node has renewed the lease at %v", further)
		}
	})
}

func TestHandoverKeepsCauseOfDecline(t *testing.T) {
	for _, handOver := range handovers {
		simulate(t, 1, usualNoise, func(s *simulation) {
			w := s.addUnleasedGuest()
			s.daemon.declines.Add(w.record, dhcp.Lease{}, &conflicts.Error{Addr: s.NewAddr()})
			s.awaitLeaseProblems(w, time.Minute, podevent.AddressInUse)
			handOver(leaseUser{simulation: s, host: w.Host, vm: w})
			time.Sleep(time.Minute)
			s.checkLeaseProblemsWere(w, "", podevent.AddressInUse)
			w.StartDHCP()
			s.awaitLeaseProblems(w, time.Minute, "")
		})
	}
}
