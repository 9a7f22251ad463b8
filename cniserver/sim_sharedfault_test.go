// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These tests run one node, whose API says that the cluster has many. The figures of a cluster are that node's, multiplied.

const (
	guestsPerNode = 20
	// costWindow is the time over which rates are averaged. It is one turn of a node among 500.
	costWindow = 10 * time.Second
	// sharedLeaseTime is so short that an outage outlasts all leases.
	sharedLeaseTime = 30 * time.Minute
	// promisedClusterRate is from docs/reference/performance.md: "about 50 pods per second in total".
	promisedClusterRate = 50
)

// faultCost is what a node has caused after a change of the site.
type faultCost struct {
	writes, events, broadcasts int
	// The peaks are those of a costWindow. peakPaced counts only the writes that have to take turns.
	peakWrites, peakPaced, peakBroadcasts int
	// firstEntry and allEntries are when entries have shown the change, and allMetrics is when the metric has for all guests.
	firstEntry, allEntries, allMetrics time.Duration
}

// addStaggeredGuests fills the node with guests whose leases end at different times. OVN answers a quarter of them.
func (s *simulation) addStaggeredGuests() {
	s.DHCP.SetLeaseTime(sharedLeaseTime)
	for n := range guestsPerNode {
		if n%4 == 3 {
			s.addAnsweredGuest()
		} else {
			s.addOrdinaryGuest()
		}
		time.Sleep(sharedLeaseTime / 2 / guestsPerNode)
	}
}

// addOrdinaryGuest is addGuest with a client that follows RFC 2131. It renews its lease, and starts over when that ends.
func (s *simulation) addOrdinaryGuest() {
	w := s.attachGuest()
	w.NewClient(simnet.Habits{}, func() {}).Restart()
	s.awaitLease(w)
}

func (s *simulation) countWrites() (writes int) {
	for _, w := range s.workloads {
		writes += len(s.api.Versions(w.record.Pod))
	}
	return writes
}

// reasonsIn returns the reasons of the problems in a pod's entry.
func reasonsIn(pod *corev1.Pod) (reasons string) {
	for _, p := range entryproblem.Node.Read(pod.Annotations[podnet.Annotation])[simNADKey].Problems {
		reasons += p.Reason + " "
	}
	return reasons
}

// countPacedWrites lets a costWindow pass, and counts its writes except those that need no turn: the first entry that shows
// something new, and those that change what port security allows.
func (s *simulation) countPacedWrites() (paced int) {
	seen := make([]int, len(s.workloads))
	for i, w := range s.workloads {
		seen[i] = len(s.api.Versions(w.record.Pod))
	}
	time.Sleep(costWindow)
	isShown := map[string]bool{}
	var written []string
	for i, w := range s.workloads {
		versions := s.api.Versions(w.record.Pod)[seen[i]-1:]
		if reasons := reasonsIn(versions[0]); reasons == reasonsIn(s.podOf(w)) {
			isShown[reasons] = true
		}
		for n, pod := range versions[1:] {
			if s.entryIn(pod).DHCP.State == s.entryIn(versions[n]).DHCP.State {
				written = append(written, reasonsIn(pod))
			}
		}
	}
	for _, reasons := range written {
		if isShown[reasons] {
			paced++
		}
		isShown[reasons] = true
	}
	return paced
}

func (s *simulation) hasProblem(w *simWorkload) bool {
	return reasonsIn(s.podOf(w)) != ""
}

// countShowing counts the workloads whose entries, and whose findings for the metric, say that there is a fault, or that there is none.
func (s *simulation) countShowing(isFaulty bool) (entries, metrics int) {
	for _, w := range s.workloads {
		if s.hasProblem(w) == isFaulty {
			entries++
		}
		a, _ := s.daemon.attachments.Get(w.record.Key())
		if hasFindings := len(assess.Recorded(s.daemon.findings.RecordOf(a))) > 0; hasFindings == isFaulty {
			metrics++
		}
	}
	return entries, metrics
}

func (s *simulation) takeBroadcasts() int {
	return len(slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool {
		return !f.IsOutgoing || !bytes.HasPrefix(f.Bytes, ether.Broadcast())
	}))
}

// costOfPausing stops or resumes a host of the site, and watches the node for a while.
func (s *simulation) costOfPausing(host *simnet.Host, isPaused bool, span time.Duration) faultCost {
	c := faultCost{firstEntry: costWindow, allEntries: costWindow, allMetrics: costWindow}
	writes, events := s.countWrites(), len(s.api.Events())
	s.takeBroadcasts()
	host.SetPaused(isPaused)
	for passed := costWindow; passed <= span; passed += costWindow {
		c.peakPaced = max(c.peakPaced, s.countPacedWrites())
		entries, metrics := s.countShowing(isPaused)
		total := s.countWrites() - writes
		c.peakWrites = max(c.peakWrites, total-c.writes)
		c.writes = total
		broadcasts := s.takeBroadcasts()
		c.peakBroadcasts = max(c.peakBroadcasts, broadcasts)
		c.broadcasts += broadcasts
		if entries == 0 {
			c.firstEntry = passed + costWindow
		}
		if entries < guestsPerNode {
			c.allEntries = passed + costWindow
		}
		if metrics < guestsPerNode {
			c.allMetrics = passed + costWindow
		}
	}
	c.events = len(s.api.Events()) - events
	if c.allEntries > span {
		s.t.Errorf("after %v, not all entries show the change: %+v", span, c)
	}
	return c
}

// checkCost logs the figures of a cluster, and checks its rate of writes.
func (s *simulation) checkCost(what string, c faultCost) {
	nodes := int(s.api.Nodes.Load())
	rate := func(peak int) float64 { return float64(peak*nodes) / costWindow.Seconds() }
	s.t.Logf("%s: %d writes of pods (peak %g/s), %d Events, %d broadcasts (peak %g/s); first entry within %v, all within %v, metrics within %v",
		what, c.writes*nodes, rate(c.peakWrites), c.events*nodes, c.broadcasts*nodes, rate(c.peakBroadcasts), c.firstEntry, c.allEntries, c.allMetrics)
	if paced := rate(c.peakPaced); paced > promisedClusterRate {
		s.t.Errorf("%s: %g writes a second have had turns, want at most %d", what, paced, promisedClusterRate)
	}
	if lag := time.Duration(nodes*guestsPerNode) * time.Second / promisedClusterRate; c.allEntries > c.allMetrics+lag+costWindow {
		s.t.Errorf("%s: want all entries within %v of the metrics", what, lag)
	}
}

func simulateClusters(t *testing.T, scenario func(*simulation)) {
	for _, nodes := range []int64{1, 50, 500} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			simulate(t, 1, simnet.Noise{}, func(s *simulation) {
				s.api.Nodes.Store(nodes)
				scenario(s)
			})
		})
	}
}

func (s *simulation) addGuests() {
	for range guestsPerNode {
		s.addGuest()
	}
	time.Sleep(6 * time.Minute)
}

func TestSharedGatewayOutage(t *testing.T) {
	simulateClusters(t, func(s *simulation) {
		nodes := s.api.Nodes.Swap(1)
		s.addGuests()
		s.api.Nodes.Store(nodes) // The cluster has grown.
		for i, what := range []string{"outage", "return"} {
			c := s.costOfPausing(s.Gateway, i == 0, 5*time.Minute)
			s.checkCost(what, c)
			if c.firstEntry > promisedVerdict || c.allMetrics > promisedVerdict {
				s.t.Errorf("%s: want the first entry and the metrics within %v", what, promisedVerdict)
			}
		}
	})
}

func TestSharedDHCPOutage(t *testing.T) {
	simulateClusters(t, func(s *simulation) {
		s.addStaggeredGuests()
		s.checkCost("outage", s.costOfPausing(s.DHCP.Host, true, sharedLeaseTime+5*time.Minute))
		c := s.costOfPausing(s.DHCP.Host, false, 5*time.Minute)
		s.checkCost("return", c)
		if c.allMetrics > 2*time.Minute {
			s.t.Error("want the metrics to show the return within two minutes")
		}
		s.checkEntriesHaveLeases()
	})
}

func (s *simulation) checkEntriesHaveLeases() {
	for _, w := range s.workloads {
		if d := s.entryOf(w).DHCP; d.State != podnet.StateBound || time.Until(d.Expires) <= 0 || s.hasProblem(w) {
			s.t.Errorf("%s lacks its renewal: %s", w.record.Pod, s.podOf(w).Annotations[podnet.Annotation])
		}
	}
}

func simulateLargeCluster(t *testing.T, scenario func(*simulation)) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		s.api.Nodes.Store(500)
		scenario(s)
	})
}

// awaitWaitingRenewal ends a DHCP outage, and returns a guest whose new lease is not in its entry yet.
func (s *simulation) awaitWaitingRenewal() *simWorkload {
	s.DHCP.SetLeaseTime(10 * time.Minute)
	s.addGuests()
	s.DHCP.SetPaused(true)
	time.Sleep(10 * time.Minute)
	s.DHCP.SetPaused(false)
	time.Sleep(90 * time.Second)
	i := slices.IndexFunc(s.workloads, func(w *simWorkload) bool {
		return s.DHCP.HasLease(w.MAC) && time.Until(s.entryOf(w).DHCP.Expires) < 0
	})
	if i < 0 {
		s.t.Fatal("no renewal waits")
	}
	return s.workloads[i]
}

func TestWaitingRenewalOutlastsHandover(t *testing.T) {
	for name, handOver := range handovers {
		t.Run(name, func(t *testing.T) {
			simulateLargeCluster(t, func(s *simulation) {
				w := s.awaitWaitingRenewal()
				u := leaseUser{simulation: s, host: w.Host, vm: w}
				handOver(u)
				time.Sleep(4 * time.Minute)
				s.workloads = []*simWorkload{w}
				s.checkEntriesHaveLeases()
				for _, pod := range s.api.Versions(w.record.Pod)[1:] {
					if !u.isListedIn(s.entryIn(pod)) {
						s.t.Error("the address was taken from the entry")
					}
				}
			})
		})
	}
}

func TestNewAddressTakesNoTurn(t *testing.T) {
	simulateLargeCluster(t, func(s *simulation) {
		w := s.awaitWaitingRenewal()
		addr := s.NewAddr()
		s.DHCP.Reserve(w.MAC, addr)
		w.StartOver()
		s.within(time.Second, "the new address", func() bool { return s.entryOf(w).Leased().Addr() == addr })
	})
}

func TestShortSharedFaultCostsFewWrites(t *testing.T) {
	simulateLargeCluster(t, func(s *simulation) {
		s.addGuests()
		before := s.countWrites()
		s.Gateway.SetPaused(true)
		s.within(promisedVerdict, "the Event", func() bool { return len(s.api.Events()) > 0 })
		s.within(time.Second, "the first entry", func() bool { return slices.ContainsFunc(s.workloads, s.hasProblem) })
		s.Gateway.SetPaused(false)
		s.within(2*promisedVerdict, "the repair in all entries", func() bool { return !slices.ContainsFunc(s.workloads, s.hasProblem) })
		time.Sleep(5 * time.Minute)
		if writes := s.countWrites() - before; writes > guestsPerNode/2 {
			s.t.Errorf("the fault has cost %d writes", writes)
		}
	})
}

func TestSharedEventsTakeTurns(t *testing.T) {
	simulateClusters(t, func(s *simulation) {
		s.addGuests()
		warn := func(a state.Attachment) {
			s.daemon.pods.Event(s.t.Context(), a, corev1.EventTypeWarning, podevent.DHCPLeaseLost, "lost")
		}
		for _, w := range s.workloads {
			warn(w.record)
		}
		time.Sleep(costWindow)
		want := min(guestsPerNode, 500/int(s.api.Nodes.Load()))
		starting := s.workloads[0].record
		starting.State = state.Adding
		warn(starting)
		if got := len(s.api.Events()); got != want+1 {
			s.t.Errorf("got %d Events, want %d and that of the ADD", got, want)
		}
		s.within(200*time.Second, "all Events", func() bool { return len(s.api.Events()) == guestsPerNode+1 })
	})
}

// plantProblem writes a problem into an entry, as if the monitor had found it earlier.
func (s *simulation) plantProblem(w *simWorkload, p entryproblem.Problem) {
	site := sitereport.ReportIn(s.podOf(w).Annotations[podnet.Annotation], simNADKey)
	replace := func([]entryproblem.Problem) []entryproblem.Problem { return []entryproblem.Problem{p} }
	if err := s.daemon.pods.UpdateProblems(s.t.Context(), w.record, replace, site, nil); err != nil {
		s.t.Fatal(err)
	}
}

func TestOwnRepairOvertakesSharedFault(t *testing.T) {
	simulateLargeCluster(t, func(s *simulation) {
		s.addGuests()
		s.Gateway.SetPaused(true)
		s.within(promisedVerdict, "the first entry", func() bool { return slices.ContainsFunc(s.workloads, s.hasProblem) })
		time.Sleep(2 * costWindow)
		w := s.workloads[slices.IndexFunc(s.workloads, s.hasProblem)]
		s.plantProblem(w, entryproblem.Problem{Reason: podevent.PortSecurityDropped, Message: "repaired by now"})
		s.within(3*costWindow, "the repair", func() bool { return !strings.Contains(s.podOf(w).Annotations[podnet.Annotation], "repaired by now") })
	})
}

// TestProblemOfOtherLeaseDelaysNoRenewal: the problem of a station or an IPv6 lease can last for good.
func TestProblemOfOtherLeaseDelaysNoRenewal(t *testing.T) {
	simulateLargeCluster(t, func(s *simulation) {
		s.addGuests()
		for _, w := range s.workloads[:3] {
			before := s.entryOf(w).DHCP.Expires
			s.plantProblem(w, entryproblem.Problem{Reason: podevent.DHCPLeaseLost, DHCP: entryproblem.DHCPHistory{Address: s.NewAddr(), Since: time.Now()}})
			w.SendRenewal(s.DHCP)
			s.within(2*time.Second, "the renewal", func() bool { return s.entryOf(w).DHCP.Expires.After(before) })
		}
	})
}
