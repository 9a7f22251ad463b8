// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// healthLines is the room on a terminal of 24 lines.
const healthLines = 22

func TestHealthFitsOneScreen(t *testing.T) {
	const width = 80
	hostile := strings.Repeat("\x1b[2J\nforged\t", 10)
	c := healthrules.Cluster{
		Daemons: &assess.Daemons{Nodes: map[string][]assess.DaemonPod{}}, Unread: []string{hostile, hostile},
		Components: []healthrules.Component{{Name: kubeuser.NodeApp, Desired: 100, Versions: map[string]int{hostile: 100}}},
	}
	for i := range 5000 {
		a := healthrules.ListedAttachment{Workload: fmt.Sprint(i), NAD: fmt.Sprint("shop/vlan", i%200), Node: fmt.Sprint("node", i%100), Server: fmt.Sprint("10.0.0.", i%7), Works: true}
		if i%200 == 199 {
			a.Findings = []finding.Finding{{Reason: fmt.Sprint("Reason", i), Impact: finding.Outage, Observations: []finding.Observation{{Text: hostile}}}}
		}
		c.Daemons.Nodes[a.Node] = []assess.DaemonPod{{Name: a.Node}}
		c.Attachments = append(c.Attachments, a)
	}
	screen := Screen{Health: healthrules.OfCluster(c), Width: width, Height: healthLines}
	text := screen.Text()
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	isUnfit := func(line string) bool { return len([]rune(line)) > width || strings.Contains(line, "\x1b") }
	if len(lines) > healthLines || slices.ContainsFunc(lines, isUnfit) {
		t.Errorf("this doesn't fit the screen:\n%s", text)
	}
	for _, want := range []string{"State: unhealthy", " more problems (", "what is pending", "counts", "versions", "200 networks", "; --full prints everything"} {
		if !strings.Contains(unwrapped(text), want) {
			t.Errorf("%q is missing:\n%s", want, text)
		}
	}
	screen.Height = 0
	piped := screen.Text()
	for want, count := range map[string]int{"\nshop/vlan": 200, "OUTAGE": 25, "AT RISK": 1, "and 98 more": 1, "not read: \\x1b": 2, "5000 (25 in outage": 1, "Left out": 0, "\x1b": 0} {
		if got := strings.Count(piped, want); got != count {
			t.Errorf("a pipe gets %q %d times, want %d", want, got, count)
		}
	}
	screen.Full = true
	if full := screen.Text(); strings.Count(full, "\nshop/vlan") != 200 || strings.Count(full, "NodeDaemonNotReady") != 100 {
		t.Errorf("--full leaves something out:\n%s", full)
	}
}

func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

// TestHealthCutsNoRemedy tries all heights. A finding is whole or announced, and a count never takes its place.
func TestHealthCutsNoRemedy(t *testing.T) {
	h := healthrules.Health{Networks: []healthrules.NetworkHealth{{Name: "lan"}}}
	for _, reason := range []string{"First", "Second", "Third"} {
		f := finding.Finding{Reason: reason, Impact: finding.Outage, Observations: []finding.Observation{{Text: strings.Repeat("seen ", 40)}}}
		f.Remedies = []finding.Remedy{{Text: strings.Repeat("do ", 60) + "look for 02:00:00:00:00:01 of " + reason}}
		h.Findings = append(h.Findings, f)
	}
	whole := unwrapped(Screen{Health: h, Width: 80}.Text())
	for height := range 40 {
		text := Screen{Health: h, Width: 80, Height: height}.Text()
		shown, omitted, isAnnounced := strings.Cut(unwrapped(text), "Left out:")
		if isAnnounced != (shown != whole) || isAnnounced != strings.Contains(omitted, "--full") || strings.Contains(text, "…") {
			t.Fatalf("at height %d, something is cut off silently:\n%s", height, text)
		}
		for i, f := range h.Findings {
			isWhole := strings.Contains(shown, f.Advice())
			if !isWhole && (i == 0 || !strings.Contains(omitted, f.Reason) || strings.Contains(shown, "Workloads:") || strings.Contains(shown, "Versions:")) {
				t.Fatalf("at height %d, the remedy of %s is missing:\n%s", height, f.Reason, text)
			}
		}
		if height >= healthLines && strings.Count(text, "\n") > height || height == 39 && isAnnounced {
			t.Fatalf("this is not what fits %d lines:\n%s", height, text)
		}
	}
}

func TestFaultOfNodeIsOneBlock(t *testing.T) {
	for cause, blocks := range map[finding.Candidate]int{finding.UplinkDown: 1, finding.SwitchPort: 1, finding.GatewayDown: 2} {
		var h healthrules.Health
		for _, name := range []string{"dmz", "lan"} {
			h.Networks = append(h.Networks, healthrules.NetworkHealth{Name: name, NADs: []string{"a/" + name}})
			h.Findings = append(h.Findings, finding.WithCauses(finding.Finding{
				Subject: finding.Subject{Kind: finding.Segment, Node: "n1", Network: "a/" + name}, Reason: "SiteUnreachable", Impact: finding.Outage,
				Observations: []finding.Observation{{Text: "the gateway of " + name + " is silent"}},
			}, cause))
		}
		for _, s := range []Screen{{Height: healthLines}, {}, {Full: true}} {
			s.Health = h
			s.Width = 80
			text := s.Text()
			if strings.Count(text, "OUTAGE") != blocks || strings.Count(text, "is silent") != 2 || strings.Contains(text, "(node n1) on networks ") != (blocks == 1) {
				t.Errorf("%s: want %d blocks about both networks:\n%s", cause.Name, blocks, text)
			}
		}
	}
}

func TestHealthRunsNoObservationsTogether(t *testing.T) {
	observations := slices.Repeat([]finding.Observation{{Text: "no server answers"}}, healthLines)
	h := healthrules.Health{Findings: []finding.Finding{{Impact: finding.Outage, Observations: observations}}}
	text := Screen{Health: h, Width: 80}.Text()
	if !strings.Contains(text, "no server answers\n") || strings.Contains(text, "answers no server") {
		t.Errorf("want each observation on a line of its own:\n%s", text)
	}
}

func TestHealthCountsCasesAndNotNodes(t *testing.T) {
	var h healthrules.Health
	for _, network := range []string{"lan", "dmz"} {
		h.Findings = append(h.Findings, finding.Finding{Subject: finding.Subject{Kind: finding.Segment, Network: network, Node: "n1"}})
	}
	if text := (Screen{Health: h, Width: 80}).Text(); !strings.Contains(text, "(2 cases, such as network lan, on node n1)") {
		t.Errorf("got:\n%s", text)
	}
}

func TestHealthNamesUnmeasuredWorkloads(t *testing.T) {
	c := healthrules.Cluster{Attachments: []healthrules.ListedAttachment{
		{Workload: "measured", Works: true},
		{Workload: "unmeasured", Works: true, IsUnmeasured: true},
		{Workload: "starting", IsUnmeasured: true},
	}}
	h := healthrules.OfCluster(c)
	text := Screen{Health: h, Width: 80}.Text()
	if h.State == healthrules.Unhealthy || !strings.Contains(text, "grants\nconnectivity is unknown for 1 workload; see REACHABILITY in status -o wide\n") {
		t.Errorf("got:\n%s", text)
	}
}

func TestHealthGroupsByNetworkAndCause(t *testing.T) {
	h := healthrules.Health{Networks: []healthrules.NetworkHealth{{Name: "lan", NADs: []string{"a/lan", "b/lan"}}}}
	fail := func(nad string, causes ...string) {
		pod := fmt.Sprint("p", len(h.Findings))
		f := finding.Finding{
			Subject: finding.Subject{Kind: finding.Workload, Name: pod, Network: nad}, Reason: "Stuck", Impact: finding.Outage,
			Observations: []finding.Observation{{Text: strings.Repeat(pod+" waits ", 100)}},
		}
		for _, name := range causes {
			f.Causes = append(f.Causes, finding.Cause{Name: name, Text: strings.Repeat("long ", 30) + name})
		}
		h.Findings = append(h.Findings, f)
	}
	for i := range 7 {
		nad := fmt.Sprint("a/typo", i)
		h.Networks = append(h.Networks, healthrules.NetworkHealth{Name: nad, NADs: []string{nad}})
		fail(nad, "wrong-vlan")
	}
	fail("a/lan", "server-down", "relay", "full-pool")
	fail("b/lan/1", "relay", "server-down", "full-pool")
	fail("a/lan", "switch-port")
	text, _, _ := strings.Cut(Screen{Health: h, Width: 80}.Text(), "OUTAGE: Stuck (pod p1)")
	if !strings.HasPrefix(text, "OUTAGE: Stuck (pod p0) on network a/typo0\n") {
		t.Errorf("the findings don't come first:\n%s", text)
	}
	for _, want := range []string{"(2 cases, such as pod p7) on network lan", "(pod p9) on network lan", "also:       pod p8", "wrong-vlan", "server-down", "full-pool", "switch-port"} {
		if strings.Count(text, want) != 1 {
			t.Errorf("want %q once:\n%s", want, text)
		}
	}
}

func TestUnreadKeepsItsCause(t *testing.T) {
	s := Screen{Width: 80, Height: healthLines}
	s.Unread = []string{`pods: Get "https://192.0.2.1/api/v1/pods?limit=500": dial tcp 192.0.2.1:443: connect: connection refused`}
	if got := s.Text(); !strings.Contains(unwrapped(got), "not read: "+s.Unread[0]) {
		t.Errorf("the subject or the cause is missing:\n%s", got)
	}
}

func TestHealthPrintsAFindingAsTraceDoes(t *testing.T) {
	f := finding.Finding{Reason: "Stuck", Impact: finding.Outage, Observations: []finding.Observation{{Text: "it waits"}}}
	f.Subject = finding.Subject{Kind: finding.Workload, Name: "web"}
	findings := []finding.Finding{finding.WithCauses(f, finding.ServerDown, finding.SwitchPort)}
	screen := Screen{Health: healthrules.Health{Findings: findings}, Width: 80}
	if want := finding.Text(findings, screen.Now, screen.Width)[1:]; !strings.HasPrefix(screen.Text(), want) {
		t.Errorf("got:\n%s\nwant at the top:\n%s", screen.Text(), want)
	}
}

func TestOfferOfNodeWithoutDaemonIsShown(t *testing.T) {
	var s Screen
	s.Resources = []healthrules.ResourceHealth{{Name: "lan", OfferedBy: []string{"n1", "n2"}, CannotStartOn: []string{"n2"}}}
	const want = "Offered:    lan by n1; still offered by n2, where pods can't start: cordon it"
	if got := s.resources(); len(got) != 1 || got[0] != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOneCausePrintsOneRemedy(t *testing.T) {
	h := healthrules.Health{Networks: []healthrules.NetworkHealth{{Name: "lan", NADs: []string{"a/lan"}}, {Name: "dmz", NADs: []string{"a/dmz"}}}}
	add := func(nad, reason string, impact finding.Impact, cause finding.Candidate) {
		pod := fmt.Sprint("p", len(h.Findings))
		h.Findings = append(h.Findings, finding.WithCauses(finding.Finding{
			Subject: finding.Subject{Kind: finding.Workload, Name: pod, Network: nad}, Reason: reason, Impact: impact,
			Observations: []finding.Observation{{Text: "it waits"}},
		}, cause, finding.Candidate{Name: "other", Remedy: "look for " + pod}))
	}
	for range 20 {
		add("a/lan", "DHCPServerSilent", finding.Outage, finding.ServerDown)
	}
	for range 20 {
		add("a/lan", "DHCPRenewalUnanswered", finding.AtRisk, finding.ServerDown)
	}
	check := func(blocks int) {
		t.Helper()
		for _, height := range []int{0, 100} {
			text := Screen{Health: h, Width: 80, Height: height}.Text()
			const others = "also: pod p1 and 18 more AT RISK: DHCPRenewalUnanswered (20 cases, such as pod p20) on network lan (--full prints each case)"
			if strings.Count(text, "what to do:") != blocks || !strings.Contains(unwrapped(text), others) {
				t.Errorf("at height %d, want %d remedies:\n%s", height, blocks, text)
			}
		}
		if text := (Screen{Health: h, Width: 80, Full: true}).Text(); strings.Count(text, "what to do:") != len(h.Findings) {
			t.Errorf("--full leaves a case out:\n%s", text)
		}
	}
	check(1)
	add("a/lan", "DHCPRenewalEnded", finding.AtRisk, finding.NoAddress)
	add("a/dmz", "DHCPLeaseOverdue", finding.AtRisk, finding.ServerDown)
	check(3)
}
