// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// settleTime is longer than the minute after which a node reports on a guest that it hasn't heard.
	settleTime = 70 * time.Second
	// pause is the time between two comparisons.
	pause = 10 * time.Second
	// smallPacket is the size of an ordinary ping.
	smallPacket = 100
)

// VerdictTime returns how soon the manual promises that status shows a change. The subnets of a VLAN take turns.
func (s Site) VerdictTime() time.Duration {
	const turn = 32 * time.Second
	if len(s.Subnets) > 1 && s.Subnets[1].VLAN == 0 {
		return time.Minute + turn
	}
	return time.Minute
}

// Bed is a running Site.
type Bed interface {
	// ForgetNeighbors empties the clients' neighbor caches, so that they are like new ones.
	ForgetNeighbors()
	// Passes reports whether one of a few pings is answered. It is called concurrently.
	Passes(Ping) bool
	// Status returns what the status command finds.
	Status() Reports
}

// Ping is an echo request to a workload.
type Ping struct {
	Subnet Subnet
	// IsRemote says that it comes from Subnet.Remote through the gateway, and not from the subnet's client.
	IsRemote bool
	// Workload is the name of the one that has to answer, and To the address that is reserved for it.
	Workload string
	To       netip.Addr
	// Size includes the IP header.
	Size int
}

// Report is what a command says about a workload.
type Report struct {
	Findings []finding.Finding
	// AllClear has the words with which the command says that the workload's traffic passes, or is "".
	AllClear string
	// HasAskedDaemons says that the command knows more than the API has.
	HasAskedDaemons bool
}

func (r Report) hasOutage() bool { return slices.ContainsFunc(r.Findings, isOutage) }

// Reports holds reports by the name of their Workload.
type Reports map[string]Report

// ReportOf returns what status says about an attachment. To be listed by "status --problems" with nothing but advice counts as a risk.
func ReportOf(a status.Attachment) Report {
	r := Report{Findings: a.Findings}
	if a.Reachability == status.Reachable {
		r.AllClear = status.Reachable
	}
	if !a.Works() && !slices.ContainsFunc(a.Findings, isAlarm) {
		r.Findings = append(r.Findings, finding.Finding{Reason: "Listed", Impact: finding.AtRisk})
	}
	return r
}

// Trial takes a site through its phases: CheckHealthy, CheckFault and CheckRepaired. The caller injects and removes the fault.
type Trial struct {
	T    *testing.T
	Site Site
	Bed  Bed
	// Limit is how long status may take to agree with the traffic.
	Limit time.Duration
	// IsExact says that the time is virtual. Then no delay can explain a wrong finding, so even a passing one fails the test.
	IsExact bool
	Tally   *Tally

	hasFault bool
	harmed   []string
	// hasGivenUp says that a check of the present phase has failed, so that the others need not wait.
	hasGivenUp bool
	// raised has the reasons that each workload has had during the fault, and usual those of the healthy site.
	raised map[string][]string
	usual  []string
}

// CheckHealthy checks that nothing raises an alarm, with or without clients.
func (t *Trial) CheckHealthy() {
	t.T.Helper()
	began := time.Now()
	if !t.Site.IsQuiet {
		t.Await("the start", t.checkTraffic)
	}
	for time.Since(began) < settleTime {
		time.Sleep(pause)
		t.rejectUntruths("on the healthy site", t.Bed.Status())
	}
	for _, r := range t.AwaitView("the start", t.Bed.Status) {
		t.usual = append(t.usual, reasonsOf(r)...)
	}
}

// CheckFault waits until the outages are on exactly the workloads that lose traffic.
func (t *Trial) CheckFault() {
	t.T.Helper()
	t.hasFault = true
	if t.Site.Fault.HasNewcomers() {
		t.checkNewcomers()
		return
	}
	began := time.Now()
	var found Reports
	t.Await("the fault", func() error {
		isEarly := time.Since(began) < t.Site.VerdictTime()
		found = t.Bed.Status()
		t.harmed = t.findHarmed()
		t.rejectUntruths("during the fault", found)
		isSpared := func(w Workload) bool { return !found[w.Name].hasOutage() }
		if isEarly && slices.ContainsFunc(t.Site.Workloads, isSpared) {
			return errors.New("the node may not have measured yet")
		}
		return t.compare(found)
	})
	if len(t.harmed) == 0 && trueCauses[t.Site.Fault] != "" && t.Site.Fault != OneMACAllowed {
		t.T.Fatal("the fault has harmed nobody, so the test bed is wrong")
	}
	if t.IsExact && slices.ContainsFunc(t.Site.Workloads, func(w Workload) bool { return w.Node != 0 }) {
		for time.Since(began) < 2*t.Site.VerdictTime() { // Only then does status rely on another node's entries.
			time.Sleep(pause)
			t.harmed = t.findHarmed()
			t.rejectUntruths("during the fault", t.Bed.Status())
		}
		found = t.AwaitView("the comparison of the nodes", t.Bed.Status)
	}
	t.Count("status", found)
}

// CheckLasting checks that no outage vanishes while the fault lasts, although the clients have given up.
func (t *Trial) CheckLasting() {
	t.T.Helper()
	before := t.Bed.Status()
	for began := time.Now(); time.Since(began) < settleTime; {
		time.Sleep(pause)
		now := t.Bed.Status()
		t.rejectUntruths("after the clients have given up", now)
		for _, name := range t.harmed {
			if before[name].hasOutage() && !now[name].hasOutage() {
				t.T.Fatalf("the outage of %s has vanished during the fault: %s\nsite: %s", name, before[name].Findings[0].Message(), t.Site)
			}
		}
	}
}

// CheckRepaired waits until all traffic passes, and no alarm is left.
func (t *Trial) CheckRepaired() {
	t.T.Helper()
	t.hasFault = false
	t.hasGivenUp = false
	t.harmed = nil
	t.AwaitView("the repair", t.Bed.Status)
	t.Await("the repair", t.checkTraffic)
}

// AwaitView waits until a command's findings agree with the traffic of the present phase, and returns them.
func (t *Trial) AwaitView(change string, view func() Reports) (found Reports) {
	t.T.Helper()
	t.Await(change, func() error {
		found = view()
		return t.compare(found)
	})
	return found
}

// Await fails the test unless a check passes within the Limit after a change. A lab that has got its fault goes on, because
// it has taken minutes to get there.
func (t *Trial) Await(change string, check func() error) {
	t.T.Helper()
	began := time.Now()
	deadline := began.Add(t.Limit)
	for {
		isLast := t.hasGivenUp || !time.Now().Before(deadline)
		err := check()
		if err == nil {
			return
		}
		if isLast {
			t.giveUp(fmt.Errorf("%v after %s: %w", time.Since(began).Round(time.Second), change, err))
			return
		}
		time.Sleep((time.Until(deadline)-1)%pause + 1) // The last check begins right at the deadline.
	}
}

func (t *Trial) giveUp(err error) {
	t.T.Helper()
	t.T.Errorf("%v\nsite: %s", err, t.Site)
	if t.IsExact || !t.hasFault {
		t.T.FailNow()
	}
	t.hasGivenUp = true
}

func (t *Trial) rejectUntruths(when string, found Reports) {
	t.T.Helper()
	if err := t.findUntruths(found); err != nil && t.IsExact {
		t.T.Fatalf("%s: %v\nsite: %s", when, err, t.Site)
	}
}

func (t *Trial) checkTraffic() error {
	if harmed := t.findHarmed(); len(harmed) > 0 {
		return fmt.Errorf("pings to %v fail", harmed)
	}
	return nil
}

// findHarmed returns the names of the workloads that lose any kind of traffic which passes on the healthy site.
func (t *Trial) findHarmed() (harmed []string) {
	t.Bed.ForgetNeighbors()
	var lost sync.Map
	var pinging sync.WaitGroup
	for _, w := range t.Site.Workloads {
		for _, ping := range w.pings() {
			pinging.Go(func() {
				if !t.Bed.Passes(ping) {
					lost.Store(w.Name, true)
				}
			})
		}
	}
	pinging.Wait()
	for name := range lost.Range {
		harmed = append(harmed, name.(string))
	}
	return harmed
}

func (w Workload) pings() (pings []Ping) {
	for _, h := range w.Hosts {
		pings = append(pings, Ping{Subnet: w.Subnet, Workload: w.Name, To: h.Addr, Size: MTU})
		if w.Subnet.IsRouted() {
			pings = append(pings, Ping{Subnet: w.Subnet, Workload: w.Name, IsRemote: true, To: h.Addr, Size: smallPacket})
		}
	}
	return pings
}

func isOutage(f finding.Finding) bool { return f.Impact == finding.Outage }

func isAlarm(f finding.Finding) bool { return f.Impact != finding.Advice }

// maxCandidates is how many causes a finding may name.
const maxCandidates = 3

// rankOfTruth returns the index of the fault among a finding's causes, or -1.
func (t *Trial) rankOfTruth(f finding.Finding) int {
	return slices.IndexFunc(f.Causes, func(c finding.Cause) bool { return c.Name == trueCauses[t.Site.Fault] })
}

// compare returns how findings differ from what the traffic has shown in the present phase.
func (t *Trial) compare(found Reports) error {
	errs := []error{t.findUntruths(found)}
	for _, w := range t.Site.Workloads {
		if t.isHarmed(w) {
			errs = append(errs, t.checkHarmed(w, found[w.Name]))
		}
		if !t.hasFault {
			errs = append(errs, t.checkEnded(w, found[w.Name]))
		}
	}
	return errors.Join(errs...)
}

// checkHarmed returns an error if a report says too little about a workload whose pings fail.
func (t *Trial) checkHarmed(w Workload, r Report) error {
	switch {
	case t.Site.Fault.HasNewcomers():
		return errors.Join(checkNoAllClear(w, r), t.checkExplained(w, r))
	case t.Site.Fault.isOneOf(ForeignServer, ServerInSubnet):
		return checkNoAllClear(w, r)
	case t.Site.blindSpot(w) != "":
		return nil
	case !r.hasOutage():
		return fmt.Errorf("missed outage of %s", w.Name)
	}
	return checkNoAllClear(w, r)
}

func checkNoAllClear(w Workload, r Report) error {
	if r.AllClear != "" {
		return fmt.Errorf("%s is called %q, but pings to it fail", w.Name, r.AllClear)
	}
	return nil
}

func (t *Trial) isHarmed(w Workload) bool { return slices.Contains(t.harmed, w.Name) }

// findUntruths returns the false alarms and wrong causes.
func (t *Trial) findUntruths(found Reports) error {
	var errs []error
	for _, w := range t.Site.Workloads {
		for _, f := range found[w.Name].Findings {
			if untruth := t.untruthIn(w, f); untruth != "" {
				errs = append(errs, fmt.Errorf("%s on %s: %s %s: %s", untruth, w.Name, f.Impact, f.Reason, f.Message()))
			}
		}
	}
	return errors.Join(errs...)
}

func (t *Trial) untruthIn(w Workload, f finding.Finding) string {
	isAffected := t.isHarmed(w) || t.hasFault && w.Kind == IdleNIC && t.Site.wouldHarm(w)
	switch {
	case f.Impact == finding.Advice:
		return ""
	case f.Impact == finding.AtRisk && t.hasFault && t.Site.isRiskFor(w):
		return ""
	case !isAffected:
		return "false alarm"
	case t.Site.Fault.HasNewcomers(): // checkExplained looks at the cause.
		return ""
	case len(f.Causes) > maxCandidates:
		return "too many causes"
	case len(f.Causes) == 0 && f.Reason != podevent.SiteUnreachable: // The observation is itself the cause.
		return ""
	case t.rankOfTruth(f) < 0:
		return "wrong cause"
	}
	return ""
}

// CompareReasons returns an error unless several outputs give one fault the same name. outputs has the findings of each about
// one workload. An output without an outage is left out, since other checks decide whether it should have one.
func CompareReasons(outputs map[string][]finding.Finding) error {
	reasons := map[string]string{}
	for output, findings := range outputs {
		origins := finding.WithoutConsequences(findings)
		if i := slices.IndexFunc(origins, isOutage); i >= 0 {
			reasons[output] = origins[i].Reason
		}
	}
	if len(slices.Compact(slices.Sorted(maps.Values(reasons)))) > 1 {
		return fmt.Errorf("the outputs give the fault different names: %v", reasons)
	}
	return nil
}

// AwaitSameReasons waits until status and another command name the outage of each workload alike.
func (t *Trial) AwaitSameReasons(command string, view func() Reports) {
	t.T.Helper()
	t.Await("the fault", func() error {
		listed := t.Bed.Status()
		var errs []error
		for name, r := range view() {
			if err := CompareReasons(map[string][]finding.Finding{"status": listed[name].Findings, command: r.Findings}); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
			}
		}
		return errors.Join(errs...)
	})
}
