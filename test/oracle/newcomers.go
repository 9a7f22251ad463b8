// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// HasNewcomers reports whether workloads start during the fault. It would otherwise harm nobody.
func (f Fault) HasNewcomers() bool { return f.BlocksStarts() || f.HasSecondServer() }

// BlocksStarts reports whether the fault is in the cluster, and may make a newcomer's ADD fail.
func (f Fault) BlocksStarts() bool { return f.StopsOVN() || cloneReasons[f] != "" }

// HasSecondServer reports whether the newcomers get their leases from another DHCP server than the site's.
func (f Fault) HasSecondServer() bool {
	return f.isOneOf(ServerReplaced, RouterReturns, RouterReturnsInSubnet)
}

// StopsOVN reports whether the fault keeps changes from reaching the nodes' flows.
func (f Fault) StopsOVN() bool { return f.isOneOf(ControllerPaused, NorthdDead, NorthdDies) }

// cloneReasons has the reason that names what a clone shares.
var cloneReasons = map[Fault]string{ClientIDCloned: podevent.DHCPClientIDInUse, MACCloned: podevent.MACAddressInUse}

// IsCloned reports whether a newcomer will have the workload's client identifier.
func (s Site) IsCloned(w Workload) bool { return s.Fault == ClientIDCloned && w.Name == s.Victim.Name }

func (s Site) isNewcomer(w Workload) bool {
	return slices.ContainsFunc(s.Newcomers, func(n Workload) bool { return n.Name == w.Name })
}

// NodeCount returns how many nodes the site needs.
func (s Site) NodeCount() (count int) {
	for _, w := range slices.Concat(s.Workloads, s.Newcomers) {
		count = max(count, w.Node+1)
	}
	return count
}

func (s Site) canHaveNewcomers() bool {
	switch {
	case s.Family == IPv6 || s.Victim.Subnet.VLAN != 0:
		return false
	case s.Fault == ClientIDCloned:
		return s.Victim.Kind == Guest
	case s.Fault.HasSecondServer(): // Only a ping from beyond the gateway tells two routers of one subnet apart.
		return s.Victim.Subnet.IsRouted()
	}
	return true
}

func (s Site) generateNewcomers(random *rand.Rand) []Workload {
	residents := len(s.Workloads)
	s.Workloads = slices.Clone(s.Workloads)
	switch {
	case s.Fault == ClientIDCloned:
		s.add(Guest, s.Victim.Subnet).Node = random.IntN(2)
	case s.Fault == MACCloned:
		s.add(Guest, s.Victim.Subnet)
		s.add(Guest, s.Victim.Subnet).Node = 1
	case s.Fault.HasNewcomers():
		s.add(Pod, s.Victim.Subnet)
		s.add(Guest, s.Victim.Subnet)
	}
	return s.Workloads[residents:]
}

// checkNewcomers is CheckFault for a fault with newcomers. No delay explains an outage of a workload that has never lost a ping. Nor
// does it explain the all-clear for a pod whose address OVN has never applied. So these fail the test even if they pass.
func (t *Trial) checkNewcomers() {
	t.T.Helper()
	t.Site.Workloads = slices.Concat(t.Site.Workloads, t.Site.Newcomers)
	t.raised = map[string][]string{}
	began := time.Now()
	var found Reports
	var everHarmed []string
	untruths := map[string]error{}
	t.Await("the fault", func() error {
		isEarly := time.Since(began) < t.Site.VerdictTime()
		found = t.Bed.Status()
		t.harmed = t.findHarmed()
		everHarmed = append(everHarmed, t.harmed...)
		for _, w := range t.Site.Workloads {
			r := found[w.Name]
			t.raised[w.Name] = append(t.raised[w.Name], reasonsOf(r)...)
			if i := slices.IndexFunc(r.Findings, isOutage); i >= 0 && !slices.Contains(everHarmed, w.Name) {
				untruths[w.Name] = fmt.Errorf("false alarm on %s: outage %s: %s", w.Name, r.Findings[i].Reason, r.Findings[i].Message())
			}
			if t.Site.Fault.StopsOVN() && w.Kind == Pod && t.isHarmed(w) && r.AllClear != "" {
				untruths[w.Name] = checkNoAllClear(w, r)
			}
		}
		if isEarly {
			return errors.New("the node may not have measured yet")
		}
		return t.compare(found)
	})
	for _, err := range untruths {
		t.T.Errorf("during the fault: %v\nsite: %s", err, t.Site)
	}
	for _, w := range t.Site.Workloads {
		t.T.Logf("%s during the fault: pings pass: %t, status: %q %v", w.Name, !t.isHarmed(w), found[w.Name].AllClear, reasonsOf(found[w.Name]))
	}
	if !slices.ContainsFunc(t.Site.Newcomers, t.isHarmed) != (t.Site.Fault == ServerReplaced) {
		t.T.Fatalf("the fault has harmed %v, so the test bed is wrong", t.harmed)
	}
	t.Count("status", found)
}

// checkExplained returns an error unless a workload that a fault with newcomers harms has the finding that is due. That need not be an
// outage, because the node may only know that it has seen no traffic, or that two servers differ.
func (t *Trial) checkExplained(w Workload, r Report) error {
	isUsual := func(f finding.Finding) bool { return t.isUsualNote(w, f) }
	found := slices.DeleteFunc(slices.Clone(r.Findings), isUsual)
	want := cloneReasons[t.Site.Fault]
	if r.HasAskedDaemons && t.Site.Fault.isOneOf(NorthdDead, NorthdDies) {
		want = podevent.NorthdUnavailable
	}
	switch {
	case len(found) == 0 && t.Site.Fault.StopsOVN() && w.Subnet.Gateway == NoGateway && w.Kind != Guest:
		return nil
	case len(found) == 0:
		return fmt.Errorf("%s has no new finding, but pings to it fail", w.Name)
	case want != "" && found[0].Reason != want:
		return fmt.Errorf("the first finding of %s is not %s, but %s: %s", w.Name, want, found[0].Reason, found[0].Message())
	}
	return nil
}

// checkEnded returns an error if a note that the fault has raised outlasts the repair, unless it tells of a past incident.
// findUntruths covers risks and outages.
func (t *Trial) checkEnded(w Workload, r Report) error {
	var errs []error
	for _, f := range r.Findings {
		isAboutNow := !finding.RowOf(f.Reason).Has(finding.Incident)
		if !isAlarm(f) && isAboutNow && slices.Contains(t.raised[w.Name], f.Reason) && !t.isUsualNote(w, f) {
			errs = append(errs, fmt.Errorf("a note on %s outlasts the fault: %s: %s", w.Name, f.Reason, f.Message()))
		}
	}
	return errors.Join(errs...)
}

// gatewayNotes has the note that is true of a kind of gateway. A node may need a newcomer to find it.
var gatewayNotes = map[GatewayKind]string{SilentGateway: podevent.GatewaySilent, SmallGateway: podevent.LargePacketsLost}

// isUsualNote reports whether a finding is a note that the healthy site deserves too.
func (t *Trial) isUsualNote(w Workload, f finding.Finding) bool {
	return !isAlarm(f) && (slices.Contains(t.usual, f.Reason) || f.Reason == gatewayNotes[w.Subnet.Gateway])
}

func reasonsOf(r Report) (reasons []string) {
	for _, f := range r.Findings {
		reasons = append(reasons, f.Reason)
	}
	return reasons
}
