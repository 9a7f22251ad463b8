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

func TestHealthFitsOneScreen(t *testing.T) {
	const width = 80
	hostile := strings.Repeat("\x1b[2J\nforged\t", 50)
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
	screen := Screen{Health: healthrules.OfCluster(c), Width: width}
	text := screen.Text()
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	isUnfit := func(line string) bool { return len([]rune(line)) > width || strings.Contains(line, "\x1b") }
	if len(lines) > healthLines || slices.ContainsFunc(lines, isUnfit) {
		t.Errorf("this doesn't fit the screen:\n%s", text)
	}
	for _, want := range []string{"5000 (25 in outage)", "PROBLEMS\nshop/vlan199 ", "and 197 more networks, 0 with problems", " unknown\n", "not read", "pending", "also:"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing:\n%s", want, text)
		}
	}
	screen.Full = true
	if full := screen.Text(); strings.Count(full, "\nshop/vlan") != 200 || strings.Count(full, "NodeDaemonNotReady") != 100 {
		t.Errorf("--full leaves something out:\n%s", full)
	}
}

func TestHealthLeavesNoHoleInMessage(t *testing.T) {
	message := strings.Repeat("context ", 70) + "vlanID " + strings.Repeat("cause ", 200)
	h := healthrules.Health{Findings: []finding.Finding{{Impact: finding.Outage, Observations: []finding.Observation{{Text: message}}}}}
	text := Screen{Health: h, Width: 80}.Text()
	for _, want := range []string{"vlanID", "…\n", "no policies or grants\n"} {
		if !strings.Contains(text, want) || strings.Count(text, "\n") > healthLines {
			t.Errorf("want %q on one screen:\n%s", want, text)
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
	text := Screen{Health: h, Width: 80}.Text()
	if !strings.HasPrefix(text, "OUTAGE: Stuck (pod p0) on network a/typo0\n") {
		t.Errorf("the findings don't come first:\n%s", text)
	}
	for _, want := range []string{"(2 cases, such as pod p7) on network lan", "(pod p9) on network lan", "also: 6 more", "PROBLEMS\nlan ", "wrong-vlan", "server-down", "full-pool", "switch-port"} {
		if strings.Count(text, want) != 1 {
			t.Errorf("want %q once:\n%s", want, text)
		}
	}
}

func TestUnreadKeepsItsCause(t *testing.T) {
	s := Screen{Width: 80}
	s.Unread = []string{`pods: Get "https://192.0.2.1/api/v1/pods?limit=500": dial tcp 192.0.2.1:443: connect: connection refused`}
	if got := s.Text(); !strings.Contains(got, "not read: pods") || !strings.Contains(got, "connection refused\n") {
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
