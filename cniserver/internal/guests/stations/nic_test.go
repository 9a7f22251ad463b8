// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// node plays the daemon, the controller and the guest around a NIC, on a simulated clock.
type node struct {
	*NIC
	t   *testing.T
	now time.Time

	record []state.Station
	entry  podnet.Entry
	// hostMAC is the gateway's MAC address, podMAC that of another pod, and conflicting that of a station with a pod's lease.
	hostMAC, podMAC, conflicting string
	checkErr                     error
	noController                 bool
	silent                       []netip.Addr

	// offer is the controller's answer to each station of an earlier term.
	offer podnet.Takeover
	// dropped is how many of the resent requests OVN drops.
	dropped int

	resent     int
	writeCount int
	releases   []string
	reports    []Event
}

func newNode(t *testing.T, limit int) *node {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	return &node{NIC: New(now, limit, nil), t: t, now: now}
}

func macOf(i int) string      { return fmt.Sprintf("02:00:00:00:%02x:%02x", i>>8, i&0xff) }
func addrOf(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 1, byte(i)}) }

// wait does all work that is due within some time.
func (n *node) wait(d time.Duration) {
	n.t.Helper()
	end := n.now.Add(d)
	for range 10_000 {
		if n.do(n.Advance(n.now)) {
			continue
		}
		at := n.Deadline(n.now)
		if at.IsZero() || at.After(end) {
			n.now = end
			return
		}
		n.now = latest(n.now, at)
	}
	n.t.Fatal("the NIC never comes to rest")
}

// do carries out work, and reports whether the NIC has got an answer.
func (n *node) do(w Work) bool {
	n.reports = append(n.reports, w.Events...)
	for _, lease := range w.Release {
		n.releases = append(n.releases, lease.HardwareAddr.String())
	}
	if w.Write {
		n.write(w.Stations)
	}
	if w.Check != nil {
		result := CheckResult{Final: n.checkErr == nil, Err: n.checkErr}
		if w.Check.MAC == n.hostMAC {
			result.UsedBy = "the gateway"
		}
		n.FinishCheck(n.now, *w.Check, result)
	}
	if w.Probe != nil {
		n.FinishProbe(n.now, *w.Probe, slices.DeleteFunc(slices.Clone(w.Probe.Addrs), func(a netip.Addr) bool { return !slices.Contains(n.silent, a) }))
	}
	for _, c := range w.HolderChecks {
		n.FinishHolderCheck(n.now, c, !slices.Contains(n.silent, c.Offer.Addr), n.checkErr)
	}
	for _, r := range w.Resend {
		n.resent++
		n.FinishResend(r, n.resent > n.dropped)
	}
	return w.Write || w.Check != nil || w.Probe != nil || len(w.HolderChecks)+len(w.Resend) > 0
}

func (n *node) write(stations []state.Station) {
	n.writeCount++
	n.record = stations
	answer := &podnet.Admission{Conflicting: []string{n.conflicting}}
	n.entry = podnet.Entry{}
	for _, s := range stations {
		n.entry.Stations = append(n.entry.Stations, s.Entry())
		if s.MAC == n.podMAC || s.Term < n.offer.Term {
			answer.Rejected = append(answer.Rejected, podnet.RejectedStation{MAC: s.MAC, Message: "a pod has it", Takeover: n.offer})
		} else {
			answer.Admitted = append(answer.Admitted, s.MAC)
		}
	}
	if !n.noController {
		n.entry.Admission = answer
	}
	n.OnEntry(n.now, n.entry)
}

func (n *node) ask(i int) {
	n.OnNewClient(n.now, macOf(i), nil)
	n.wait(0)
}

// ack shows the node a lease of an hour for station i.
func (n *node) ack(i int, addr netip.Addr, clientID string) {
	mac, _ := net.ParseMAC(macOf(i))
	lease := dhcp.Lease{Addr: netip.PrefixFrom(addr, 16), Server: netip.MustParseAddr("10.0.0.1"), HardwareAddr: mac, ClientID: []byte(clientID), Expires: n.now.Add(time.Hour)}
	n.OnSighting(n.now, macOf(i), watcher.Ack{Lease: lease})
	n.wait(0)
}

func (n *node) start(stations ...int) {
	for _, i := range stations {
		n.ask(i)
		n.ack(i, addrOf(i), "")
	}
}

// wantBound checks that the entry has exactly these stations, each with its address.
func (n *node) wantBound(when string, stations ...int) {
	n.t.Helper()
	isBound := func(s podnet.Station, i int) bool {
		return s.MAC == macOf(i) && s.State == podnet.StateBound && s.Addr.Addr() == addrOf(i)
	}
	if !slices.EqualFunc(n.entry.Stations, stations, isBound) {
		n.t.Fatalf("%s: the entry has %v, want the stations %v", when, n.entry.Stations, stations)
	}
}

func (n *node) wantEvents(count int, reason, text string) {
	n.t.Helper()
	matching := slices.DeleteFunc(slices.Clone(n.reports), func(e Event) bool { return e.Reason != reason || !strings.Contains(e.Message, text) })
	if len(matching) != count {
		n.t.Errorf("want %d Events %s with %q, got %v", count, reason, text, n.reports)
	}
	for _, e := range matching {
		if e.MAC == "" {
			n.t.Errorf("the Event %q has no MAC address for its facts", e.Message)
		}
	}
}

func (n *node) wantReleases(stations ...int) {
	n.t.Helper()
	if !slices.EqualFunc(n.releases, stations, func(mac string, i int) bool { return mac == macOf(i) }) {
		n.t.Errorf("the leases of %v were released, want those of the stations %v", n.releases, stations)
	}
}

func TestNewcomerReplacesOnlyASilentStation(t *testing.T) {
	n := newNode(t, 2)
	n.start(1, 2)
	n.wantEvents(2, podevent.StationLeased, "")
	for range 30 {
		n.wait(3 * time.Second)
		n.ask(3)
	}
	n.wantBound("while both answer", 1, 2)
	n.wantEvents(1, podevent.StationRejected, "all 2 nested DHCP clients")

	n.silent = []netip.Addr{addrOf(1), addrOf(2)}
	n.wait(firstRetry)
	n.start(3)
	n.wantBound("when both are silent", 2, 3)
	n.wantReleases(1)
}

func TestSilentStationAgesOut(t *testing.T) {
	n := newNode(t, 3)
	n.conflicting = macOf(3)
	n.start(1, 2, 3)
	n.silent = []netip.Addr{addrOf(1), addrOf(3)}
	n.wait(4*time.Minute + time.Second)
	n.wantBound("after four probes", 1, 2, 3)
	n.wait(time.Minute)
	n.wantBound("after five probes", 2)
	n.wantReleases(1) // the lease of the third is another pod's
	n.wantEvents(2, podevent.StationRemoved, "hasn't answered")
}

func TestStationWithoutLeaseAgesOut(t *testing.T) {
	n := newNode(t, 3)
	n.start(1, 2)
	n.ask(3)
	n.OnSighting(n.now, macOf(2), watcher.Release{Addr: addrOf(2)})
	n.wait(leaselessLimit)
	n.wantBound("a minute after a RELEASE and an unanswered request", 1)
	n.wait(time.Hour)
	n.wantBound("after the expiry")
	n.wantReleases()
	n.wantEvents(0, podevent.DHCPLeaseLost, "") // that would be about the VM
}

// TestLeaseNeedsAdmission has a guest that names a pod's MAC address, and sees the ACK to that pod.
func TestLeaseNeedsAdmission(t *testing.T) {
	n := newNode(t, 2)
	n.noController = true
	n.podMAC = macOf(1)
	n.start(1, 2)
	n.OnEntry(n.now, podnet.Entry{}) // so that the stations are written again
	n.wait(repairDelay)
	if got := n.entry.Stations; len(got) != 2 || got[0].Addr.IsValid() || got[1].Addr.IsValid() {
		t.Errorf("before the controller's answer, the entry has %v", got)
	}
	n.noController = false
	n.write(n.record)
	n.wait(0)
	n.wantBound("after the answer", 2)
	n.wantReleases()
	n.wantEvents(1, podevent.StationRejected, "a pod has it")
	n.wantEvents(1, podevent.StationLeased, "")
}

func TestRejectedMACs(t *testing.T) {
	n := newNode(t, 8)
	n.hostMAC = macOf(1)
	for _, mac := range []string{n.hostMAC, "00:00:5e:00:01:01", "01:00:00:00:00:01", "00:00:00:00:00:00"} {
		n.OnNewClient(n.now, mac, nil)
		n.wait(0)
		n.wantEvents(1, podevent.StationRejected, mac)
	}
	n.checkErr = errors.New("no bridge")
	n.ask(2)
	n.wantEvents(1, podevent.StationRejected, "no bridge")
	n.wantBound("after the rejections")

	n.checkErr, n.hostMAC = nil, ""
	n.start(1, 2)
	n.wantBound("at once")
	n.wait(firstRetry)
	n.start(1, 2)
	n.wantBound("later", 1, 2)
}

func TestCyclingMACsIsLimited(t *testing.T) {
	const limit, minutes = 4, 10
	n := newNode(t, limit)
	for i := range minutes * 600 {
		n.ask(i)
		n.ack(i, addrOf(1+i%250), "")
		n.silent = append(n.silent[:0], addrOf(1+i%250))
		for _, s := range n.entry.Stations {
			n.silent = append(n.silent, s.Addr.Addr())
		}
		n.wait(time.Second / 10)
		if len(n.entry.Stations) > limit || len(n.rejections) > maxRejections {
			t.Fatalf("there are %d stations and %d rejections", len(n.entry.Stations), len(n.rejections))
		}
	}
	leased := len(slices.DeleteFunc(slices.Clone(n.reports), func(e Event) bool { return e.Reason != podevent.StationLeased }))
	if leased <= limit || leased > minutes*n.checks.limit || leased-len(n.releases) > limit {
		t.Errorf("%d stations got a lease, and %d leases were released", leased, len(n.releases))
	}
	if n.writeCount > (minutes+1)*n.writes.limit || len(n.reports) > 2*leased+(minutes+1)*warningsPerMinute {
		t.Errorf("there were %d writes and %d Events", n.writeCount, len(n.reports))
	}
}

func TestStationWithNewClientIdentifier(t *testing.T) {
	n := newNode(t, 1)
	n.ask(1)
	n.ack(1, addrOf(9), "old")
	n.OnSighting(n.now, macOf(1), watcher.Discover{})
	n.silent = []netip.Addr{addrOf(9)}
	n.ack(1, addrOf(1), "new")
	n.wait(settleTime)
	n.wantBound("when it no longer has its first address", 1)
}

func TestEntryIsRestored(t *testing.T) {
	n := newNode(t, 2)
	n.start(1, 2)
	n.NIC = New(n.now, 2, n.record)
	n.wait(0)
	n.wantBound("after a restart", 1, 2)
	n.entry = podnet.Entry{}
	n.OnEntry(n.now, n.entry)
	n.wait(repairDelay)
	n.wantBound("after another client has removed them", 1, 2)
	n.wantEvents(2, podevent.StationLeased, "")
}
