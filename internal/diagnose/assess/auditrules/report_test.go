// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditrules

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// auditCase is a guest that has claimed a free address, unless a test changes that.
type auditCase struct {
	reason       dropreason.Reason
	sample       audit.Sample
	isIncomplete bool
	port         evidence.AuditedPort
	review       evidence.GrantReview
}

func newAuditCase(namespace string) *auditCase {
	addr := netip.MustParseAddr("192.0.2.20")
	c := &auditCase{reason: dropreason.ForeignAddress, review: evidence.GrantReview{Refusal: new(""), LacksGrant: true}}
	c.sample = audit.Sample{Frame: audit.Frame{SourceMAC: "02:00:00:00:00:01", Source: addr}, Activity: audit.Activity{First: time.Now(), Claimed: true}}
	c.port = evidence.AuditedPort{Pod: "db", Holders: map[netip.Addr]string{addr: ""}, DropPort: evidence.DropPort{
		NIC: evidence.NIC{Network: "lan"}, Namespace: namespace, NADKey: "default/lan", IsVM: true, IsWatched: true, IsAudited: true, HasDHCP: true,
		Subnets: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
	}}
	return c
}

func auditFactsOf(cases ...*auditCase) AuditFacts {
	f := AuditFacts{Now: time.Now(), Ports: map[string][]evidence.AuditedPort{}}
	for _, c := range cases {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: c.port.Namespace, Name: "db", Annotations: map[string]string{}}, Spec: corev1.PodSpec{NodeName: "n1"}}
		findings := map[string]audit.Violation{string(c.reason): {Samples: []audit.Sample{c.sample}, Incomplete: c.isIncomplete}}
		report := &audit.Report{WouldDrop: []string{string(c.reason)}, Findings: findings}
		f.Records = append(f.Records, assess.Record{Pod: pod, NADKey: c.port.NADKey, Audit: audit.State{Grant: &audit.Grant{}, Report: report}})
		f.Ports["n1"] = append(f.Ports["n1"], c.port)
		f.Reviews = append(f.Reviews, c.review)
	}
	return f
}

func (c *auditCase) becomeRouter() {
	c.reason = dropreason.Forwarded
	c.sample.Claimed = false
	c.sample.Source = netip.MustParseAddr("198.51.100.7")
	c.port.OffLink = []netip.Addr{c.sample.Source}
	c.port.Holders[c.sample.Source] = ""
}

func (c *auditCase) becomeHypervisor() {
	c.reason = dropreason.ForeignMAC
	c.sample.Protocol = protocolDHCP
}

func TestAuditGrantsOnlyWhatIsChecked(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*auditCase)
		need   AuditNeed
		grants int
	}{
		"free address":       {func(*auditCase) {}, NeedsGrant, 1},
		"pod":                {func(c *auditCase) { c.port.IsWatched = false }, NeedsAnnotation, 1},
		"gateway":            {func(c *auditCase) { c.port.Gateway = c.sample.Source }, NeedsReview, 0},
		"outside host":       {func(c *auditCase) { c.port.Holders[c.sample.Source] = "02:00:00:00:00:02" }, NeedsReview, 0},
		"stopped VM":         {func(c *auditCase) { c.review.Refusal = new("it is adopted") }, NeedsReview, 0},
		"no probe":           {func(c *auditCase) { c.port.Holders = nil }, NeedsUnknown, 0},
		"no controller":      {func(c *auditCase) { c.review = evidence.GrantReview{} }, NeedsUnknown, 0},
		"no node":            {func(c *auditCase) { c.port.Pod = "other" }, NeedsUnknown, 0},
		"balancer":           {func(c *auditCase) { c.sample.Claimed = false }, NeedsReview, 0},
		"unknown subnet":     {func(c *auditCase) { c.port.Subnets = nil }, NeedsReview, 0},
		"too many senders":   {func(c *auditCase) { c.isIncomplete = true }, NeedsAuditMode, 0},
		"static nested host": {func(c *auditCase) { c.reason = dropreason.ForeignMAC }, NeedsAuditMode, 0},
		"router":             {(*auditCase).becomeRouter, NeedsAnnotation, 0},
		"nested DHCP client": {(*auditCase).becomeHypervisor, NeedsAnnotation, 0},
	} {
		c := newAuditCase("shop")
		test.change(c)
		if got := Audit(auditFactsOf(c)); got.Workloads[0].Needs != test.need || len(got.Grants) != test.grants {
			t.Errorf("%s: got %+v, want %s and %d grants", name, got, test.need, test.grants)
		}
	}
	if got := Audit(auditFactsOf(newAuditCase("shop"), newAuditCase("bank"))); len(got.Grants) > 0 {
		t.Errorf("an address of two namespaces gets %+v", got.Grants)
	}
}

// TestAuditGrantsNoRole includes the reasons that only a forged entry can have.
func TestAuditGrantsNoRole(t *testing.T) {
	for _, reason := range append(dropreason.All(), "unknown") {
		c := newAuditCase("shop")
		c.reason = reason
		f := auditFactsOf(c)
		f.WithPrivileges = true
		if got := fmt.Sprint(Audit(f).Grants); strings.Contains(got, "roles") || strings.Contains(got, "portSecurity") {
			t.Errorf("%s gets %s", reason, got)
		}
	}
}

func TestAuditMergesPrivilegesOfTwoNICs(t *testing.T) {
	router, hypervisor := newAuditCase("shop"), newAuditCase("shop")
	router.becomeRouter()
	hypervisor.becomeHypervisor()
	hypervisor.port.NADKey = "default/lan/1"
	f := auditFactsOf(router, hypervisor)
	f.Records[0].Pod.Annotations["k8s.v1.cni.cncf.io/networks"] = "default/lan,default/lan"
	f.Records[1].Pod = f.Records[0].Pod
	f.WithPrivileges = true
	got := Audit(f)
	const annotation = `{"default/lan":{"routedPrefixes":["198.51.100.7/32"]},"default/lan/1":{"stations":1}}`
	grants, _ := json.Marshal(got.Grants)
	if got.Workloads[0].Annotations["ovn-dhcp-ipam/appliance"] != annotation || !strings.Contains(string(grants), `{"routedPrefixes":["198.51.100.7/32"],"stations":1}`) || got.Grants[0].Risk == "" {
		t.Errorf("got %+v", got)
	}
}

func TestAuditCoversFurtherSenders(t *testing.T) {
	withNode := func(f *AuditFacts) {
		f.Nodes = []*corev1.Node{{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "198.51.100.9"}}}}}
	}
	for name, test := range map[string]struct {
		change  func(*AuditFacts)
		request string
		grants  int
	}{
		"the other NIC's subnet": {func(*AuditFacts) {}, `{"routedPrefixes":["198.51.100.0/24"]}`, 1},
		"a node is in it":        {withNode, `{"routedPrefixes":["198.51.100.7/32"]}`, 1},
		"an existing grant":      {func(f *AuditFacts) { f.Reviews[0].LacksGrant, f.Reviews[0].IsGranted = false, true }, "true", 0},
	} {
		c := newAuditCase("shop")
		c.becomeRouter()
		c.port.OtherSubnets = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}
		c.review.Subnets = c.port.Subnets
		f := auditFactsOf(c)
		f.WithPrivileges = true
		test.change(&f)
		got := Audit(f)
		if got.Workloads[0].Annotations["ovn-dhcp-ipam/appliance"] != `{"default/lan":`+test.request+"}" || len(got.Grants) != test.grants {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestUnwatchedWorkloadIsNotReady(t *testing.T) {
	f := auditFactsOf(newAuditCase("shop"))
	r := &f.Records[0]
	r.Entry = podnet.Entry{MAC: []byte{2, 0, 0, 0, 0, 1}, Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.7/24")}, DHCP: podnet.DHCPStatus{State: podnet.StateBound}}
	r.Audit.Report = &audit.Report{Observed: true, Watch: audit.Watch{Since: f.Now.Add(-time.Hour), Until: f.Now.Add(-time.Minute)}}
	if got := Audit(f).Workloads[0]; got.State != assess.AuditReady || got.Watched.Seconds != 3600 {
		t.Errorf("with a daemon: got %s, %+v", got.State, got.Watched)
	}
	f.Daemons = &assess.Daemons{}
	if got := Audit(f).Workloads[0]; got.State != assess.AuditWatching || got.Watched.Seconds != 3540 || got.Watched.GapCount != 1 {
		t.Errorf("without one: got %s, %+v", got.State, got.Watched)
	}
}

func TestAuditProposesNoInvalidAnnotation(t *testing.T) {
	c := newAuditCase("shop")
	c.port.IsWatched = false
	for i := range podnet.MaxVirtualIPs {
		c.port.VirtualIPs = append(c.port.VirtualIPs, netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + 2*i)}))
	}
	if got := Audit(auditFactsOf(c)); got.Workloads[0].Needs != NeedsReview || len(got.Workloads[0].Annotations)+len(got.Grants) > 0 {
		t.Errorf("one virtual IP too many gets %+v", got)
	}
}

func TestAuditMarksAnnotationWithoutGrant(t *testing.T) {
	c := newAuditCase("shop")
	c.becomeRouter()
	f := auditFactsOf(c)
	for _, f.WithPrivileges = range []bool{false, true} {
		if got := Audit(f).Workloads[0]; got.OmitsPrivileges == f.WithPrivileges {
			t.Errorf("with privileges %t: got %+v", f.WithPrivileges, got)
		}
	}
}

func TestAuditPromisesNoAdoptionOverLimit(t *testing.T) {
	for limit, want := range map[int]AuditNeed{1: NeedsReview, 2: NeedsTraffic} {
		c := newAuditCase("shop")
		c.port.Adoption = &podnet.Adoption{
			Ranges:  []podnet.AdoptionRange{{First: c.sample.Source, Last: c.sample.Source.Next(), PerNIC: limit}},
			Granted: []podnet.AdoptedAddress{{Addr: netip.PrefixFrom(c.sample.Source.Next(), 24)}},
		}
		if got := Audit(auditFactsOf(c)).Workloads[0]; got.Needs != want {
			t.Errorf("limit %d: got %+v, want %s", limit, got, want)
		}
	}
}

func TestAuditBlamesNoUnaskedNode(t *testing.T) {
	f := auditFactsOf(newAuditCase("shop"))
	clear(f.Ports)
	if got := Audit(f).Workloads[0]; got.Needs != NeedsUnknown || !strings.Contains(got.WouldDrop[0].Why, "could not ask node n1") {
		t.Errorf("got %+v", got)
	}
}

func TestAuditAsksForGateway(t *testing.T) {
	f := auditFactsOf(newAuditCase("shop"))
	f.Gateways = []netip.Addr{netip.MustParseAddr("198.51.100.1")}
	if got := Audit(f).Grants[0]; fmt.Sprint(got.WithoutGateway) != "[192.0.2.0/24]" {
		t.Errorf("got %+v", got)
	}
}

func TestAuditNamesGateway(t *testing.T) {
	gateways := []netip.Addr{netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("192.0.2.1")}
	for source, add := range map[string]func(*AuditFacts){
		"the flag":      func(f *AuditFacts) { f.Gateways = gateways },
		"another grant": func(f *AuditFacts) { f.Reviews[0].Gateways = gateways },
		"a lease":       func(f *AuditFacts) { f.Ports["n1"][0].Gateway = gateways[1] },
	} {
		f := auditFactsOf(newAuditCase("shop"))
		add(&f)
		if got := Audit(f).Grants[0]; len(got.WithoutGateway) > 0 || !strings.Contains(fmt.Sprint(got.Object), "gateway:192.0.2.1 ") {
			t.Errorf("from %s: got %+v", source, got)
		}
	}
	c := newAuditCase("shop")
	f := auditFactsOf(c)
	f.Gateways = []netip.Addr{c.sample.Source}
	if got := Audit(f).Grants; len(got) > 0 {
		t.Errorf("the gateway's own address gets %+v", got)
	}
}

func TestAuditSeesUnlistedRival(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*evidence.AuditedPort)
		need   AuditNeed
	}{
		"same VLAN":      {func(*evidence.AuditedPort) {}, NeedsReview},
		"other VLAN":     {func(p *evidence.AuditedPort) { p.VLAN = 7 }, NeedsGrant},
		"same namespace": {func(p *evidence.AuditedPort) { p.Namespace = "shop" }, NeedsGrant},
		"unknown VLAN":   {func(p *evidence.AuditedPort) { p.Pod = "other" }, NeedsUnknown},
	} {
		rival := newAuditCase("bank")
		rival.port.Network = "vault"
		rival.port.NADKey = "bank/vault"
		test.change(&rival.port)
		f := auditFactsOf(newAuditCase("shop"), rival)
		f.Records, f.Others = f.Records[:1], f.Records[1:]
		_, open := f.Questions(1)
		if got := Audit(f).Workloads; len(got) != 1 || got[0].Needs != test.need || (open > 0) != (test.need == NeedsUnknown) {
			t.Errorf("%s: got %+v and %d open questions, want %s", name, got, open, test.need)
		}
	}
}

func TestTraceTakesSubnetFromGrants(t *testing.T) {
	c := newAuditCase("shop")
	answer := &evidence.Controller{RequestRefusal: new(""), GrantedSubnets: c.port.Subnets}
	c.port.Subnets = nil
	drop := droprules.Reviewed(dropOf(c.port, string(c.reason), c.sample), answer)
	got := fmt.Sprint(droprules.NewCase(drop, evidence.Evidence{Node: &evidence.Node{Holders: c.port.Holders}}).Explain().Remedies)
	if strings.Contains(got, "SUBNET") || !strings.Contains(got, "subnet:192.0.2.0/24") {
		t.Errorf("got %s", got)
	}
}
