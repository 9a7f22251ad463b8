// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

const (
	lan      = `{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"default/lan","topology":"localnet","physicalNetworkName":"physnet","vlanID":100,"ipam":{"type":"dhcp"}}`
	bound    = `{"default/lan":{"ip_addresses":["10.1.192.142/24"],"mac_address":"7e:c9:bb:84:00:55","gateway_ips":["10.1.192.1"],"ipam_mode":"dhcp","dhcp":{"state":"bound","server":"10.1.192.1"}}}`
	macOnly  = `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp"}}`
	lost     = `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"lost"}}}`
	answered = `{"default/lan":{"ip_addresses":["10.1.192.142/24"],"mac_address":"7e:c9:bb:84:00:55","gateway_ips":["10.1.192.1"],"ipam_mode":"dhcp","dhcp":{"state":"bound","expires":"2026-01-02T03:10:05Z","answer":{"lease_time":900}}}}`
	open     = `{"default/lan":{"ip_addresses":["10.1.192.142/24"],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"open"}}}`
	upstream = `{"default/lan":{"ip_addresses":null,"mac_address":"7e:c9:bb:84:00:55","role":"secondary"}}`
)

func server(address, offer string) evidence.Server {
	s := evidence.Server{Address: netip.MustParseAddr(address)}
	if offer != "" {
		s.Offer = netip.MustParsePrefix(offer)
	}
	return s
}

// healthy returns the evidence of an attachment that works.
func healthy() *evidence.Evidence {
	return &evidence.Evidence{
		Question:   evidence.Question{Namespace: "default", Pod: "web", NADKey: "default/lan", PhysicalNetwork: "physnet", VLAN: 100},
		Subject:    &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web", UID: "u1", Annotations: map[string]string{podnet.Annotation: bound}}, Spec: corev1.PodSpec{NodeName: "node1"}},
		PluginType: "ovn-k8s-cni-overlay",
		NADConfig:  lan,
		Node: &evidence.Node{
			Name: "node1", Bridge: "br-ex", Attached: true, Check: &evidence.Check{}, Ports: &evidence.PortUsage{Count: 1}, Address: netip.MustParsePrefix("10.1.192.142/24"),
			Add:          &evidence.Add{UID: "u1", Began: now.Add(-time.Hour), Ended: now.Add(-time.Hour), Step: evidence.StepLast, Leased: time.Millisecond},
			Reachability: siterules.ReachabilityOf(siterules.Observation{Peer: gateway, PeerRole: siterules.RoleGateway, Reply: outcome.Passed, HasAnswered: true, MTU: 1500, Passes: 1500}, true),
			Servers:      evidence.Servers{Servers: []evidence.Server{server("10.1.192.1", "10.1.192.150/24")}},
		},
		Controller: &evidence.Controller{Port: &evidence.Port{Name: "default.lan_default_web", Addresses: []string{"7e:c9:bb:84:00:55 10.1.192.142"}, Bound: true, Chassis: "node1"}},
	}
}

// cutOffText is a part of the finding after cutOff.
const cutOffText = "gateway 192.0.2.1 doesn't answer"

// cutOff changes the evidence to that of a node to which the site has stopped answering.
func cutOff(e *evidence.Evidence) {
	e.Node.Reachability = siterules.ReachabilityOf(silentGateway(), true)
}

// failing changes the evidence to that of an ADD that has failed at a step and was undone.
func failing(e *evidence.Evidence, step, text string) {
	e.Subject.Annotations = nil
	e.Node.Attached, e.Node.Reachability, e.Node.Address, e.Controller.Port = false, nil, netip.Prefix{}, nil
	e.Node.Add = &evidence.Add{UID: "u1", Began: now.Add(-time.Minute), Ended: now.Add(-time.Second), Step: step, Error: text}
}

func TestDiagnose(t *testing.T) {
	annotation := func(value string) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) { e.Subject.Annotations = map[string]string{podnet.Annotation: value} }
	}
	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", nil)
	silent := func(e *evidence.Evidence) {
		failing(e, evidence.StepAcquireLease, "no lease")
		e.Node.Servers.Servers = nil
	}
	for name, test := range map[string]struct {
		change      func(*evidence.Evidence)
		place, text string // where it stops; "" for nowhere
	}{
		"in order":           {func(*evidence.Evidence) {}, "", ""},
		"no pod":             {func(e *evidence.Evidence) { e.Subject = nil }, "pod", "does not exist"},
		"completed":          {func(e *evidence.Evidence) { e.Subject.Status.Phase = corev1.PodSucceeded }, "pod", "completed"},
		"not scheduled":      {func(e *evidence.Evidence) { e.Subject.Spec.NodeName = "" }, "pod", "not scheduled"},
		"VLAN changed":       {func(e *evidence.Evidence) { e.Node.PhysicalNetwork, e.Node.Reachability = "physnet", nil }, "network", "untagged, but its network has moved"},
		"no NAD":             {func(e *evidence.Evidence) { e.NADError = errors.New("not found") }, "network", "not found"},
		"NAD not to be read": {func(e *evidence.Evidence) { e.NADConfig, e.NADError = "", forbidden }, "", ""},
		"another plugin's":   {func(e *evidence.Evidence) { e.PluginType = "ovn-dhcp" }, "network", "no plugin of ovn-dhcp-ipam"},
		"invalid NAD":        {func(e *evidence.Evidence) { e.NADConfig = strings.Replace(lan, "100", "5000", 1) }, "network", "5000"},
		"conflicting NAD": {func(e *evidence.Evidence) {
			e.Controller.NADProblems = map[string]string{"ConflictingNetworkConfig": "mtu"}
		}, "network", "ConflictingNetworkConfig: mtu"},
		"node daemon down":  {func(e *evidence.Evidence) { e.Node, e.NodeError = nil, errors.New("refused") }, "node daemon", "refused"},
		"daemon of another": {func(e *evidence.Evidence) { e.Node.Name = "node2" }, "node daemon", "node2"},
		"unprivileged":      {func(e *evidence.Evidence) { e.Node.Unprivileged = "lacks CAP_NET_RAW" }, "node daemon", "CAP_NET_RAW"},
		"may not ask":       {func(e *evidence.Evidence) { e.Node, e.NodeError = nil, forbidden }, "", ""},
		"Open vSwitch down": {func(e *evidence.Evidence) { e.Node.VSwitchError = "no session" }, "Open vSwitch", "no session"},
		"no bridge mapping": {func(e *evidence.Evidence) { e.Node.MappingError = "no bridge" }, "bridge mapping", "no bridge"},
		"no call":           {func(e *evidence.Evidence) { failing(e, "", ""); e.Node.Add = nil }, finding.PlaceCall, "has not called"},
		"of another pod":    {func(e *evidence.Evidence) { failing(e, evidence.StepAwaitOVN, "x"); e.Node.Add.UID = "u0" }, finding.PlaceCall, "has not called"},
		"shim missing":      {func(e *evidence.Evidence) { failing(e, "", ""); e.Node.Add = nil; e.Node.PluginError = "no such file" }, finding.PlaceCall, "no such file"},
		"shim missing, Event": {func(e *evidence.Evidence) {
			failing(e, "", "")
			e.Node.Add = nil
			e.Events = []podevent.Problem{podevent.ParseProblem(`X: failed to find plugin "ovn-k8s-cni-overlay" in path [/x]`)}
		}, finding.PlaceCall, "/x"},
		"old OVN-Kubernetes": {annotation(upstream), finding.PlaceCall, "doesn't know ipam.type dhcp"},
		"broken annotation":  {annotation("{"), finding.PlaceCall, "not a JSON object"},
		"undone by a DEL":    {func(e *evidence.Evidence) { failing(e, evidence.StepLast, "") }, finding.PlaceCall, "a DEL has undone it"},
		"cause not known":    {func(e *evidence.Evidence) { failing(e, "plug", "no memory") }, finding.PlaceCall, "no memory"},
		"controller down":    {func(e *evidence.Evidence) { e.Controller, e.ControllerError = nil, errors.New("refused") }, "controller", "refused"},
		"zone without node":  {func(e *evidence.Evidence) { *e.Controller = evidence.Controller{ZoneError: "has no node"} }, "controller", "has no node"},
		"NB down": {func(e *evidence.Evidence) {
			*e.Controller = evidence.Controller{Busy: true, NorthboundError: "refused"}
		}, "northbound database", "refused"},
		"SB down":         {func(e *evidence.Evidence) { e.Controller.SouthboundError = "refused" }, "southbound database", "refused"},
		"MAC in use":      {func(e *evidence.Evidence) { e.Controller.Problems = map[string]string{"MACAddressInUse": "web2"} }, "logical port", "web2"},
		"no port":         {func(e *evidence.Evidence) { e.Controller.Port = nil }, "logical port", "default.lan_default_web"},
		"port not bound":  {func(e *evidence.Evidence) { e.Controller.Port.Bound = false }, "binding", "no chassis"},
		"bound elsewhere": {func(e *evidence.Evidence) { e.Controller.Problems = map[string]string{"PortNotBound": "on node2"} }, "binding", "on node2"},
		"the controller has missed the ADD": {func(e *evidence.Evidence) {
			failing(e, evidence.StepAwaitOVN, "not installed")
			e.Controller.PodUnseen = true
		}, "logical port", "has not created default.lan_default_web"},
		"refused during the ADD": {func(e *evidence.Evidence) {
			failing(e, evidence.StepAwaitOVN, "any wording")
			e.Node.Add.ReportedOnPod = true
		}, "logical port", "any wording"},
		"not refused during the ADD": {func(e *evidence.Evidence) {
			failing(e, evidence.StepAwaitOVN, "nothing is reported on the pod")
		}, "binding", "nothing"},
		"OVN doesn't install": {func(e *evidence.Evidence) { failing(e, evidence.StepAwaitOVN, "not installed") }, "binding", "not installed"},
		"server silent":       {silent, "DHCP server", "no DHCP server answers on physical network physnet, VLAN 100"},
		"pool exhausted": {func(e *evidence.Evidence) {
			silent(e)
			e.Node.Servers.Servers = []evidence.Server{server("10.1.192.1", "")}
		}, "DHCP server", "pool is full"},
		"wrong VLAN": {func(e *evidence.Evidence) {
			silent(e)
			e.Node.Elsewhere = map[int]evidence.Servers{200: {Servers: []evidence.Server{server("10.2.0.1", "10.2.0.9/24")}}}
		}, "DHCP server", "10.2.0.1 on physical network physnet, VLAN 200"},
		"two subnets": {func(e *evidence.Evidence) {
			e.Node.Servers.Servers = append(e.Node.Servers.Servers, server("192.168.1.1", "192.168.1.7/24"))
		}, "", ""},
		"two that share": {func(e *evidence.Evidence) {
			e.Node.Servers.Servers = append(e.Node.Servers.Servers, server("10.1.192.2", "10.1.192.7/24"))
		}, "", ""},
		"silent, but leased": {func(e *evidence.Evidence) { e.Node.Servers.Servers = nil }, "", ""},
		"NAK": {func(e *evidence.Evidence) {
			failing(e, evidence.StepAcquireLease, "x")
			e.Node.Add.DHCP = &evidence.Exchange{Refusals: 3, Refusal: "go away"}
		}, "lease", "3 NAK, the last: go away"},
		"another address than requested": {func(e *evidence.Evidence) {
			failing(e, evidence.StepAcquireLease, "x")
			e.Node.Add.DHCP = &evidence.Exchange{Mismatch: "requested 10.0.0.9"}
		}, "lease", "requested 10.0.0.9"},
		"declined": {func(e *evidence.Evidence) {
			failing(e, evidence.StepAcquireLease, "x")
			e.Node.Add.DHCP = &evidence.Exchange{Conflict: "10.1.192.9"}
		}, "lease", "10.1.192.9"},
		"lease lost":            {func(e *evidence.Evidence) { annotation(lost)(e); e.Node.Servers.Servers = nil }, "DHCP server", "the lease is lost: no DHCP server"},
		"lease refused":         {annotation(lost), "lease", "the lease is lost"},
		"address claimed twice": {func(e *evidence.Evidence) { e.Controller.Problems = map[string]string{"AddressInUse": "web2"} }, "address", "web2"},
		"somebody's MAC":        {func(e *evidence.Evidence) { failing(e, evidence.StepCheckMAC, "the gateway's") }, "address", "the gateway's"},
		"guest not seen":        {annotation(open), "", ""},
		"filters are missing":   {func(e *evidence.Evidence) { e.Node.FilterError = "no nftables" }, "node filters", "no nftables"},
		"MTU is too large": {func(e *evidence.Evidence) {
			e.Node.Bottleneck = &evidence.Bottleneck{Device: evidence.Device{Name: "eth0", MTU: 1500}, Overhead: 58, MTU: 1500}
		}, "MTU", "above 1442 bytes"},
		"controller behind": {func(e *evidence.Evidence) { e.Controller.Port.Addresses = []string{"7e:c9:bb:84:00:55"} }, "port security", "but the port still has"},
		"policy blocks": {func(e *evidence.Evidence) {
			e.Controller.Policies = []evidence.Policy{{Name: "default/deny", Isolates: []string{"Egress"}}}
		}, "policies", "Egress: only DHCP and ARP are allowed"},
		"policy restricts": {func(e *evidence.Evidence) {
			e.Controller.Policies = []evidence.Policy{{Name: "default/deny", Isolates: []string{"Egress"}}, {Name: "default/dns", Isolates: []string{"Egress"}, Allows: []string{"Egress"}}}
		}, "", ""},
		"gateway silent": {cutOff, "gateway", cutOffText},
		"gateway silent after an edit of the VLAN": {func(e *evidence.Evidence) {
			e.Node.PhysicalNetwork = "physnet"
			e.Node.FollowsEdit = true
			cutOff(e)
		}, "gateway", cutOffText},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthy()
			test.change(e)
			findings := diagnose(now, *e)
			stop := Stop(findings)
			if stop == nil {
				stop = &Row{}
			} else if stop.Remedy == "" {
				t.Error("nothing is said about what to do")
			}
			if stop.Place != test.place || !strings.Contains(stop.Evidence, test.text) {
				t.Errorf("it stops at %q: %q, want %q: %q\n%s", stop.Place, stop.Evidence, test.place, test.text, textOf(findings))
			}
		})
	}
}

// TestRunningADDIsStuckOnlyAfterDelay checks that an ADD that is under way is reported as stuck only after some time.
func TestRunningADDIsStuckOnlyAfterDelay(t *testing.T) {
	e := healthy()
	e.Subject.Annotations[podnet.Annotation] = macOnly
	e.Node.Attached, e.Node.Reachability = false, nil
	for _, test := range []struct {
		since time.Duration
		step  string
		place string
	}{
		{time.Second, evidence.StepAwaitOVN, ""}, {time.Minute, evidence.StepAwaitOVN, "binding"}, {time.Minute, evidence.StepAcquireLease, "lease"},
	} {
		e.Node.Add = &evidence.Add{Began: now.Add(-test.since), Step: test.step}
		place := ""
		if stop := Stop(diagnose(now, *e)); stop != nil {
			place = stop.Place
		}
		if place != test.place {
			t.Errorf("%v at %q: it stops at %q, want %q", test.since, test.step, place, test.place)
		}
	}
}

func TestSiteIsNotInOrderUnlessChecked(t *testing.T) {
	for want, r := range map[string]evidence.Reachability{
		"no host has answered a large probe": {},
		"a filter that drops IP":             {Passes: 1500, LosesPings: true},
	} {
		e := healthy()
		r.Verdict = "reachable"
		r.Peer = netip.MustParseAddr("192.0.2.1")
		e.Node.Reachability = &r
		if r.LosesPings {
			e.Node.Servers.Servers = nil
		}
		if text := textOf(diagnose(now, *e)); !strings.Contains(text, want) || strings.Contains(text, "all in order") {
			t.Errorf("want %q:\n%s", want, text)
		}
	}
}

// TestUnmeasuredWayIsNotInOrder has workloads that may be cut off, although no check has failed.
func TestUnmeasuredWayIsNotInOrder(t *testing.T) {
	measuring := func(o siterules.Observation) func(*evidence.Node) {
		return func(n *evidence.Node) { n.Reachability = siterules.ReachabilityOf(o, true) }
	}
	for name, change := range map[string]func(*evidence.Node){
		"no host to ask":               measuring(siterules.Observation{}),
		"only silent neighbors":        measuring(siterules.Observation{Comparison: siterules.Comparison{OtherHosts: outcome.Failed}}),
		"a gateway that never answers": measuring(siterules.Observation{Peer: gateway, PeerRole: siterules.RoleGateway, Reply: outcome.Failed}),
		"an unfinished test":           func(n *evidence.Node) { n.SiteUntested = "context deadline exceeded" },
		"no test":                      func(n *evidence.Node) { n.Reachability = nil },
	} {
		e := healthy()
		change(e.Node)
		results := Trace(now, *e, nil)
		text := textOf(results.Rows())
		if !strings.HasSuffix(text, "could not confirm that the workload reaches the physical network\n") || !strings.Contains(text, "trace network default/lan --gateway") {
			t.Errorf("%s: got:\n%s", name, text)
		}
		if findings := results.Findings(); len(findings) > 0 {
			t.Errorf("%s: a false alarm: %+v", name, findings)
		}
	}
}

// TestMTUWithoutGateway has a workload that is the gateway itself, so that only its neighbors answer the node.
func TestMTUWithoutGateway(t *testing.T) {
	e := healthy()
	e.Node.Reachability = &evidence.Reachability{Verdict: "reachable", Evidence: "neighbor 192.0.2.7 answers"}
	if text := textOf(diagnose(now, *e)); !strings.Contains(text, "no gateway to send a large probe to") || !strings.Contains(text, "all in order") {
		t.Errorf("got:\n%s", text)
	}
}

// TestARPAloneIsNotAllInOrder has a gateway that answers no ping, as behind a filter that drops all IP packets.
func TestARPAloneIsNotAllInOrder(t *testing.T) {
	for _, isOwn := range []bool{false, true} {
		e := healthy()
		e.Node.Reachability = &evidence.Reachability{Verdict: "reachable", Peer: netip.MustParseAddr("192.0.2.1"), Passes: 1500, LosesPings: true, IsOwn: isOwn}
		results := Trace(now, *e, nil)
		if text := textOf(results.Rows()); !strings.Contains(text, "not its pings") || !strings.HasSuffix(text, "\nnothing has failed\n") {
			t.Errorf("got:\n%s", text)
		}
		if findings := results.Findings(); len(findings) > 0 {
			t.Errorf("a false alarm: %+v", findings)
		}
	}
}

func TestText(t *testing.T) {
	e := healthy()
	if text := textOf(diagnose(now, *e)); !strings.HasSuffix(text, "\nall in order\n") {
		t.Errorf("got:\n%s", text)
	}
	e.Node.Add.Leased = 30 * time.Second
	if text := textOf(diagnose(now, *e)); !strings.Contains(text, "portfast") || !strings.HasSuffix(text, "\nnothing has failed\n") {
		t.Errorf("after a long forwarding delay:\n%s", text)
	}
	e = healthy()
	e.Subject.Annotations[podnet.Annotation] = answered
	for at, want := range map[time.Time]string{now: "was not renewed in time", now.Add(time.Hour): "keeps the address meanwhile", now.Add(-time.Hour): "; OVN answers the guest"} {
		if text := textOf(diagnose(at, *e)); !strings.Contains(text, want) {
			t.Errorf("of a guest that OVN answers, at %v:\n%s", at, text)
		}
	}
	e.Node.MappingError = "no\x1bbridge"
	text := textOf(diagnose(now, *e))
	if want := "  FAILED   bridge mapping       no bridge\n"; !strings.Contains(text, want) || strings.Contains(text, "controller") {
		t.Errorf("it goes on after %q:\n%s", want, text)
	}
}

func TestQuestion(t *testing.T) {
	good := healthy().Question
	if err := good.Check(); err != nil {
		t.Error(err)
	}
	for _, change := range []func(*evidence.Question){
		func(q *evidence.Question) { q.Pod = "" }, func(q *evidence.Question) { q.Pod = "../x" }, func(q *evidence.Question) { q.NADKey = strings.Repeat("x", 600) },
		func(q *evidence.Question) { q.VLAN = 4095 }, func(q *evidence.Question) { q.VLAN = -1 },
	} {
		bad := good
		if change(&bad); bad.Check() == nil {
			t.Errorf("%+v is taken", bad)
		}
	}
}

// TestIPv6 checks that a missing IPv6 address is no fault: perhaps the site announces no prefix.
func TestIPv6(t *testing.T) {
	for addrs, want := range map[string]string{
		`"10.1.192.142/24","2001:db8::5/64"`: "  ok       lease                10.1.192.142/24 from 10.1.192.1, never expires; IPv6: 2001:db8::5/64\n",
		`"10.1.192.142/24"`:                  "; no IPv6 address",
	} {
		e := healthy()
		e.Subject.Annotations[podnet.Annotation] = `{"default/lan":{"ip_addresses":[` + addrs + `],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"bound","server":"10.1.192.1","ipv6":true}}}`
		findings := diagnose(now, *e)
		if text := textOf(findings); Stop(findings) != nil || !strings.Contains(text, want) {
			t.Errorf("got\n%swant %q", text, want)
		}
	}
}

// TestEvidenceDoesNotMislead checks two findings whose raw values would look like faults: the address that a server
// offers to the daemon's own DISCOVER is not the pod's, and port security alone lets an open port use any address.
func TestEvidenceDoesNotMislead(t *testing.T) {
	e := healthy()
	e.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
	e.Subject.Annotations[podnet.Annotation] = open
	e.Controller.Port.PortSecurity = []string{"7e:c9:bb:84:00:55 0.0.0.0/0"}
	text := textOf(diagnose(now, *e))
	for _, want := range []string{"10.1.192.1 offers an address in 10.1.192.0/24", "ACLs restrict the guest"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing:\n%s", want, text)
		}
	}
}

// withoutExec changes the evidence to that of a user who may not ask the daemons.
func withoutExec(e *evidence.Evidence) {
	e.Node = nil
	e.Controller = nil
	e.NodeError = apierrors.NewForbidden(schema.GroupResource{}, "", nil)
	e.ControllerError = e.NodeError
}

// impactsOf returns the impact and reason of each finding.
func impactsOf(findings []finding.Finding) string {
	var all []string
	for _, f := range findings {
		all = append(all, string(f.Impact)+" "+f.Reason)
	}
	return strings.Join(all, ", ")
}

func TestTraceAgreesWithStatusOnTheSameFacts(t *testing.T) {
	for _, reason := range append(slices.Collect(maps.Keys(finding.Rows())), "OfANewerDaemon") {
		if row := finding.RowOf(reason); row.Place == "" || row.Impact == finding.Advice {
			continue
		}
		e := healthy()
		withoutExec(e)
		annotation, err := entryproblem.Node.Write(bound, e.NADKey, entryproblem.Report{Problems: []entryproblem.Problem{{Reason: reason, Message: "x"}}})
		if err != nil {
			t.Fatal(err)
		}
		e.Subject.Annotations[podnet.Annotation] = annotation
		inStatus := impactsOf(Recorded(attachmentOf(now, *e).record))
		if inTrace := impactsOf(Trace(now, *e, nil).Findings()); inTrace != inStatus {
			t.Errorf("%s: trace has %q, but status has %q", reason, inTrace, inStatus)
		}
	}
}

func TestImpactFollowsTheWorkload(t *testing.T) {
	noDaemon := func(e *evidence.Evidence) { e.Node, e.NodeError = nil, errors.New("no socket") }
	starting := func(e *evidence.Evidence) { failing(e, evidence.StepAwaitOVN, "timeout") }
	noDatabase := func(e *evidence.Evidence) { e.Controller.NorthboundError = "refused" }
	controllerSays := func(reason string) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) { e.Controller.Problems = map[string]string{reason: "x"} }
	}
	for want, changes := range map[string][]func(*evidence.Evidence){
		"":                              nil,
		"at-risk NodeDaemonNotReady":    {noDaemon},
		"outage NodeDaemonNotReady":     {starting, noDaemon},
		"at-risk NorthboundUnavailable": {noDatabase},
		"outage NorthboundUnavailable":  {starting, noDatabase},
		"at-risk NetworkUnusable":       {controllerSays(podevent.NetworkUnusable)},
		"advice TraceMisdirected":       {func(e *evidence.Evidence) { e.Node = &evidence.Node{Name: "node2"} }},
		"outage MACAddressInUse, at-risk NodeDaemonNotReady": {noDaemon, controllerSays(podevent.MACAddressInUse)},
	} {
		e := healthy()
		for _, change := range changes {
			change(e)
		}
		if got := impactsOf(Trace(now, *e, nil).Findings()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMistypedFlagIsNoOutage(t *testing.T) {
	for selection, want := range map[string]string{"lan": "advice TraceMisdirected", "lan,lna": "outage NetworkNotFound"} {
		e := healthy()
		e.Subject.Annotations[podnet.SelectionAnnotation] = selection
		e.NADKey = e.Subject.Namespace + "/lna"
		e.NADError = errors.New("not found")
		e.Node = &evidence.Node{Name: e.Node.Name}
		e.Controller = &evidence.Controller{}
		if got := impactsOf(Trace(now, *e, nil).Findings()); got != want {
			t.Errorf("with the selection %s: got %q, want %q", selection, got, want)
		}
	}
}

// Multus stops at the first plugin that fails, and then never calls ours.
func TestTraceShowsTheKubeletsError(t *testing.T) {
	for name, change := range map[string]func(*evidence.Evidence){"without exec": withoutExec, "never called": func(e *evidence.Evidence) { e.Node.Add = nil }} {
		e := healthy()
		failing(e, "", "")
		change(e)
		e.Events = []podevent.Problem{podevent.ParseProblem(podevent.FailedCreatePodSandBox + `: error adding container to network "pods": no free block`)}
		findings := Trace(now, *e, nil).Findings()
		isShown := slices.ContainsFunc(findings, func(f finding.Finding) bool {
			return strings.Contains(f.Message(), "no free block") && !strings.Contains(f.Advice(), "Multus")
		})
		if !isShown {
			t.Errorf("%s: got %+v", name, findings)
		}
	}
}

func TestMovedNetworkIsNoUnknownKey(t *testing.T) {
	e := healthy()
	e.Node.PhysicalNetwork = "former"
	e.Node.FollowsEdit = true
	e.Node.Servers = evidence.Servers{}
	e.Node.Reachability = nil
	if got := impactsOf(Trace(now, *e, nil).Findings()); !strings.Contains(got, "advice NetworkMoved") {
		t.Errorf("after an edit of the VLAN: got %q, want the advice NetworkMoved", got)
	}
}

func TestGatewayThatAnswersOnlyARP(t *testing.T) {
	e := healthy()
	e.Node.Reachability = &evidence.Reachability{Verdict: "reachable", Peer: netip.MustParseAddr("192.0.2.1"), IsOwn: true, LosesPings: true}
	results := Trace(now, *e, nil)
	gateway := results[slices.IndexFunc(results, func(r Result) bool { return r.Place == finding.PlaceGateway })]
	if gateway.Verdict != OK || !strings.Contains(gateway.Message(), "not its pings") {
		t.Errorf("got %s %q, want a check that passes and names the lost pings", gateway.Verdict, gateway.Message())
	}
}

// TestStuckPodHasNoTimeOfReport checks that status doesn't show a pod that has waited for an hour as a problem of "0s ago".
func TestStuckPodHasNoTimeOfReport(t *testing.T) {
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodPending, StartTime: &metav1.Time{Time: now.Add(-time.Hour)}}}
	got := OfRelatedObjects(pod, "default/lan", RelatedObjects{Now: now, LacksEntry: true}, nil)
	if impactsOf(got) != "outage NotAttached" || !got[0].Observations[0].Time.IsZero() {
		t.Errorf("got %+v", got)
	}
}

func TestSlowAddSaysWhatItWaitsFor(t *testing.T) {
	for name, test := range map[string]struct {
		add  evidence.Add
		want string
	}{
		"the cap":             {evidence.Add{Step: evidence.StepAcquireLease, HeldByCap: 50 * time.Second}, "raise --max-frame-rate"},
		"the cap, in a queue": {evidence.Add{Step: evidence.StepAwaitTurn, HeldByCap: 50 * time.Second}, "raise --max-frame-rate"},
		"other pods":          {evidence.Add{Step: evidence.StepAwaitTurn}, "trace the other pods"},
		"the server":          {evidence.Add{Step: evidence.StepAcquireLease, HeldByCap: time.Second}, "log"},
		"a server that has refused": {
			evidence.Add{Step: evidence.StepAcquireLease, HeldByCap: 50 * time.Second, DHCP: &evidence.Exchange{Refusals: 1}}, "another server or client",
		},
	} {
		e := healthy()
		e.Subject.Annotations[podnet.Annotation] = macOnly
		if test.add.Step == evidence.StepAwaitTurn {
			failing(e, "", "")
		}
		e.Node.Attached = false
		e.Node.Reachability = nil
		e.Node.Add = &test.add
		e.Node.Add.Began = now.Add(-time.Minute)
		got := Trace(now, *e, nil).Findings()
		if len(got) != 1 || !strings.Contains(got[0].Advice(), test.want) {
			t.Errorf("%s: got %+v, want one finding with the advice %q", name, got, test.want)
		}
	}
}

func TestStartingPodIsNoOutage(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*evidence.Evidence)
		want   finding.Impact
	}{
		"first ADD": {func(*evidence.Evidence) {}, finding.Advice},
		"second ADD": {func(e *evidence.Evidence) {
			e.Events = []podevent.Problem{{Reason: podevent.FailedCreatePodSandBox, Message: "no lease"}}
		}, finding.Outage},
		"old pod":     {func(e *evidence.Evidence) { e.Subject.CreationTimestamp.Time = now.Add(-time.Hour) }, finding.Outage},
		"running pod": {func(e *evidence.Evidence) { e.Subject.Status.Phase = corev1.PodRunning }, finding.Outage},
	} {
		for _, isTenant := range []bool{false, true} {
			e := healthy()
			port := e.Controller.Port
			failing(e, evidence.StepAcquireLease, "")
			e.Controller.Port = port
			e.Node.Add.Ended = time.Time{}
			e.Subject.Annotations = map[string]string{podnet.Annotation: macOnly}
			e.Subject.Status.Phase = corev1.PodPending
			e.Subject.CreationTimestamp.Time = now.Add(-time.Minute)
			if isTenant {
				e.Node = nil
				e.Controller = nil
				e.NodeError = apierrors.NewForbidden(schema.GroupResource{}, "", nil)
				e.ControllerError = e.NodeError
			}
			test.change(e)
			got := Trace(now, *e, nil)
			if Stop(got.Rows()) == nil || got.Findings()[0].Impact != test.want {
				t.Errorf("%s, tenant %t: got %+v, want a failed check and %s", name, isTenant, got.Findings(), test.want)
			}
		}
	}
}

func diagnose(now time.Time, e evidence.Evidence) []Row { return Trace(now, e, nil).Rows() }

// textOf returns the Relevant rows with their remedies, and the Summary. Unlike the command, it wraps no line.
func textOf(rows []Row) (text string) {
	for _, r := range Relevant(rows) {
		text += Columns(r) + podnet.Printable(r.Evidence) + "\n"
		if r.Remedy != "" {
			text += Columns(Row{Place: "what to do:"}) + podnet.Printable(r.Remedy) + "\n"
		}
	}
	return text + Summary(rows)
}
