// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// sitesAtOnce is how many labs run side by side. They mostly wait for the node's timers.
const sitesAtOnce = 10

var labTraits = oracle.Traits{
	Families: []oracle.Family{oracle.IPv4, oracle.IPv4, oracle.IPv4, oracle.DualStack, oracle.IPv6},
	Kinds: []oracle.Kind{
		oracle.Pod, oracle.StaticPod, oracle.DeniedPod, oracle.Guest, oracle.StaticGuest, oracle.Hypervisor, oracle.Bridge, oracle.IdleNIC, oracle.TaggedVLAN,
	},
	Faults:       append(oracle.FaultsIn(siteFaults), oracle.FaultsIn(furtherFaults)...),
	HasBystander: true,
}

// TestChaosAtTheSite generates a healthy site for each seed, injects one fault, and removes it again. Status, trace and the metric of
// findings must agree with the pings of outside hosts. SEED is the first seed, and SEEDS their number.
func TestChaosAtTheSite(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	testenv.TakeSlot(t)
	first := seed.FromEnv(t)
	tally := oracle.NewTally(t)
	var sites errgroup.Group
	sites.SetLimit(sitesAtOnce)
	for i := range seedCount(t) {
		sites.Go(func() error {
			t.Run(fmt.Sprint("seed ", first+i), func(t *testing.T) { testGeneratedSite(t, oracle.Generate(first+i, labTraits), tally) })
			return nil
		})
	}
	_ = sites.Wait() // The subtests report their own failures.
}

func testGeneratedSite(t *testing.T, site oracle.Site, tally *oracle.Tally) {
	t.Log(site)
	b := buildSite(t, site)
	trial := &oracle.Trial{T: t, Site: site, Bed: b, Limit: poll.Timeout, Tally: tally}
	trial.CheckHealthy()
	trial.Await("the start", b.checkMetric)
	trial.AwaitView("the trace of the healthy site", b.traceAll)

	undo := b.injectFault()
	trial.CheckFault()
	if !site.Fault.BlocksStarts() { // The metric counts failed starts, which status learns from the kubelet's Events.
		trial.Await("the fault", b.checkMetric)
	}
	trial.Count("trace", trial.AwaitView("the trace of the fault", b.traceAll))
	if !site.Fault.StopsOVN() { // Without the Kubernetes API, only trace hears of a daemon's faults.
		trial.AwaitSameReasons("trace", b.traceAll)
	}

	undo()
	trial.CheckRepaired()
	trial.Await("the repair", b.checkMetric)
	trial.AwaitView("the trace of the repair", b.traceAll)
}

func (b *labBed) Status() oracle.Reports {
	listed, err := b.listAttachments(b.t.Context(), 0)
	b.must(err)
	found := oracle.Reports{}
	for _, a := range listed {
		found[b.workloads[podNetwork{a.Pod, a.Network}].Name] = oracle.ReportOf(a)
	}
	if len(found) != len(b.workloads) {
		b.t.Fatalf("status lists %+v, want %d attachments", listed, len(b.workloads))
	}
	return found
}

func (b *labBed) traceAll() oracle.Reports {
	found := oracle.Reports{}
	for key, w := range b.workloads {
		args := b.traceArgsOn(w.Node, key.pod, 0, b.nodeSockets(w.Node), "--network", key.network, "-o", "json")
		out, exit := b.Lab.Nodes[w.Node].Command(b.t.Context(), b.plainProduct(), args...).Output()
		var traces []struct {
			Findings   []assess.Row
			Assessment []finding.Finding
		}
		if err := json.Unmarshal(out, &traces); err != nil || len(traces) != 1 {
			b.t.Fatalf("%v has ended with %v, and printed: %s", args, exit, out)
		}
		report := oracle.Report{Findings: traces[0].Assessment, HasAskedDaemons: true}
		if summary := strings.TrimSpace(assess.Summary(traces[0].Findings)); summary == "all in order" {
			report.AllClear = summary
		}
		found[w.Name] = report
	}
	return found
}

// alarmSeries matches the series of the metric that can raise an alert, and captures their impacts and reasons.
var alarmSeries = regexp.MustCompile(`(?m)^ovn_dhcp_ipam_findings\{.*impact="(outage|at-risk)".*reason="(\w+)".*\} [1-9]`)

// checkMetric returns an error unless the first node counts the same outages and risks as status shows there.
func (b *labBed) checkMetric() error {
	listed := map[string]bool{}
	found := b.Status()
	for _, w := range b.workloads {
		for _, f := range found[w.Name].Findings {
			if w.Node == 0 && f.Impact != finding.Advice {
				listed[string(f.Impact)+" "+f.Reason] = true
			}
		}
	}
	counted := map[string]bool{}
	for _, match := range alarmSeries.FindAllStringSubmatch(b.getFromNodeDaemon("/metrics"), -1) {
		counted[match[1]+" "+match[2]] = true
	}
	if !maps.Equal(listed, counted) {
		return fmt.Errorf("status shows %v, but the metric has %v", listed, counted)
	}
	return nil
}
