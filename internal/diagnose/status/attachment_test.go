// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const granted = `"granted":[{"address":"10.1.192.20/24","gateway":"10.1.192.1"},{"address":"2001:db8::20/64"},{"address":"10.1.192.21/24"}]`

// adoptingGuest returns the attachments of a VM whose entry has some fields. event can be nil.
func adoptingGuest(fields string, event *corev1.Event) []Attachment {
	p := pod("web", "default/lan", `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp",`+fields+`}}`)
	p.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
	var reported Problems
	if event != nil {
		reported.Add(event)
	}
	return Of(p, served, reported)
}

func TestAdoptedAddresses(t *testing.T) {
	const (
		bound    = `"dhcp":{"state":"bound"},`
		open     = `"dhcp":{"state":"open"},`
		claim    = `"claims":{"addresses":["10.1.192.30"]},`
		rejected = `"rejected":[{"address":"10.1.192.30","message":"taken"}]`
		recorded = `"node_problems":{"problems":[{"reason":"AddressNotAdopted","message":"taken"}]},`
		all      = "10.1.192.20/24,10.1.192.21/24,2001:db8::20/64"
	)
	event := warning("web", podevent.AddressNotAdopted, "taken", now)
	for name, test := range map[string]struct {
		fields string
		event  *corev1.Event
		works  bool
		// row has the columns from ADDRESS on.
		row string
	}{
		"adopted":              {bound + `"adoption":{` + granted + `}`, nil, true, all + " adopted never address -"},
		"without a server":     {`"dhcp":{"state":"bound","static_only":true},"adoption":{` + granted + `}`, nil, true, all + " adopted never address -"},
		"not yet pinned":       {open + `"adoption":{` + granted + `}`, nil, true, all + " adopted never open -"},
		"after a lost lease":   {`"dhcp":{"state":"lost"},"adoption":{` + granted + `}`, nil, true, all + " adopted never open -"},
		"beside a lease":       {bound + `"ip_addresses":["10.1.192.142/24"],"adoption":{` + granted + `}`, nil, true, "10.1.192.142/24," + all + " unknown unknown address -"},
		"IPv6 only":            {`"dhcp":{"state":"bound","ipv6_only":true},"adoption":{"granted":[{"address":"2001:db8::20/64"}]}`, nil, true, "2001:db8::20/64 adopted - address -"},
		"claimed":              {open + claim + `"adoption":{"open":true}`, nil, false, "?10.1.192.30 open - open -"},
		"rejected":             {open + claim + `"adoption":{` + rejected + `}`, nil, false, "- open - open AddressNotAdopted"},
		"with an unused lease": {open + claim + `"ip_addresses":["10.1.192.142/24"],"adoption":{` + rejected + `}`, nil, false, "10.1.192.142/24 open unknown open AddressNotAdopted"},
		"further one rejected": {bound + claim + `"adoption":{` + granted + `,` + rejected + `}`, nil, true, all + " adopted never address note:AddressNotAdopted"},
		"reported three times": {open + claim + recorded + `"adoption":{` + rejected + `}`, event, false, "- open - open AddressNotAdopted"},
		"two rejected":         {open + `"node_problems":{"problems":[{"reason":"AddressNotAdopted","message":"a"},{"reason":"AddressNotAdopted","message":"b"}]},"adoption":{"open":true}`, nil, false, "- open - open AddressNotAdopted"},
		"only an Event":        {open + `"adoption":{"open":true}`, event, false, "- open - open AddressNotAdopted (0s ago)"},
		"adopted after all":    {bound + `"adoption":{` + granted + `}`, event, true, all + " adopted never address -"},
	} {
		a := adoptingGuest(test.fields, test.event)[0]
		const addressColumn = 5
		row := strings.Join((&table{now: now.UTC}).row(a)[addressColumn:], " ")
		if row != test.row || a.Works() != test.works {
			t.Errorf("%s: the row ends with %q and Works is %v, want %q and %v", name, row, a.Works(), test.row, test.works)
		}
	}
}

func TestAdoptionInAuditMode(t *testing.T) {
	const (
		ranges  = `"open":true,"ranges":[{"first":"10.1.192.20","last":"10.1.192.39","per_nic":4}]`
		waiting = `"dhcp":{"state":"open"},"adoption":{` + ranges + `},"audit_grant":{},"audit_report":{"observed":true,"would_drop":["foreign_address"]}`
		adopted = `"dhcp":{"state":"bound"},"adoption":{` + ranges + `,` + granted + `},"audit_grant":{},"audit_report":{"observed":true}`
		problem = `,"node_problems":{"problems":[{"reason":%q,"message":"x","advisory":%t,"facts":{"attachment":"default/lan","address":%q}}]}`
	)
	for name, test := range map[string]struct {
		fields  string
		state   string
		impacts []finding.Impact
	}{
		"refused":                 {waiting + fmt.Sprintf(problem, podevent.AddressNotAdopted, false, "10.1.192.30"), assess.AuditNotReady, []finding.Impact{finding.AtRisk}},
		"not granted yet":         {waiting + fmt.Sprintf(problem, podevent.AddressNotAdopted, false, "10.1.192.50"), assess.AuditNotReady, nil},
		"further address refused": {adopted + fmt.Sprintf(problem, podevent.AddressNotAdopted, true, "10.1.192.30"), assess.AuditReady, []finding.Impact{finding.Advice}},
		"adopted":                 {adopted, assess.AuditReady, nil},
		"cut off":                 {adopted + fmt.Sprintf(problem, podevent.SiteUnreachable, false, ""), assess.AuditWatching, []finding.Impact{finding.Outage}},
	} {
		a := adoptingGuest(test.fields, nil)[0]
		var impacts []finding.Impact
		for _, f := range a.Findings {
			impacts = append(impacts, f.Impact)
		}
		if a.Audit.State != test.state || !slices.Equal(impacts, test.impacts) {
			t.Errorf("%s: the state is %s with the findings %+v, want %s with the impacts %v", name, a.Audit.State, a.Findings, test.state, test.impacts)
		}
	}
}

func TestWorks(t *testing.T) {
	const (
		leased   = `"ip_addresses":["10.1.192.9/24"],"dhcp":{"state":"bound"}`
		open     = `"ip_addresses":["10.1.192.9/24"],"dhcp":{"state":"open"}`
		ipv6Only = `"dhcp":{"state":"bound","ipv6":true,"ipv6_only":true}`
	)
	recorded := func(field, reason string, advisory bool) string {
		return fmt.Sprintf(`,%q:{"problems":[{"reason":%q,"message":"x","advisory":%v}]}`, field, reason, advisory)
	}
	ofNode := func(reason string) *corev1.Event { return warning("web", reason, "x", now) }
	ofOlderController := func(reason string) *corev1.Event {
		e := ofNode(reason)
		e.Source.Component = podevent.ControllerComponent
		return e
	}
	ofController := func(reason string) *corev1.Event {
		e := ofOlderController(reason)
		e.Annotations = map[string]string{podevent.RecordedAnnotation: "true"}
		return e
	}
	recordedAdvice := ofController(podevent.StaticRangeMismatch)
	recordedAdvice.Annotations[podevent.AdviceRecordedAnnotation] = "true"
	guest := map[string]string{"vm.kubevirt.io/name": "db"}
	target := map[string]string{"vm.kubevirt.io/name": "db", "kubevirt.io/migrationJobUID": "job"}
	for name, test := range map[string]struct {
		labels   map[string]string
		fields   string
		event    *corev1.Event
		works    bool
		problems string
	}{
		"leased":                    {nil, leased, nil, true, ""},
		"IPv6 only":                 {nil, `"ip_addresses":["2001:db8::5/64"],` + ipv6Only, nil, true, ""},
		"only a link-local address": {guest, `"ip_addresses":["fe80::5/64"],` + ipv6Only, nil, true, ""},
		"advice from the node":      {nil, leased, ofNode(podevent.PodNetworksRestored), true, "note:PodNetworksRestored"},
		"holder of a contested one": {nil, leased, ofOlderController(podevent.AddressContested), true, "note:AddressContested"},
		"Event outlives its cause":  {nil, leased, ofController(podevent.PortNotBound), true, ""},
		"Event of older controller": {nil, leased, ofOlderController(podevent.AddressInUse), false, "AddressInUse"},
		"fault outlives its Event":  {nil, leased + recorded("port_problems", podevent.AddressInUse, false), nil, false, "AddressInUse"},
		"further address refused":   {guest, leased + recorded("port_problems", podevent.AddressRefused, true), nil, true, "note:AddressRefused"},
		"advice is over":            {nil, leased, recordedAdvice, true, ""},
		"advice still holds":        {nil, leased + recorded("port_problems", podevent.StaticRangeMismatch, true), recordedAdvice, true, "note:StaticRangeMismatch"},
		"advice only in an Event":   {nil, leased, ofController(podevent.StaticRangeMismatch), true, "note:StaticRangeMismatch"},
		"drops with their Event":    {nil, leased + recorded("node_problems", podevent.PortSecurityDropped, false), ofNode(podevent.PortSecurityDropped), false, "PortSecurityDropped"},
		"link down":                 {nil, leased + recorded("node_problems", podevent.InterfaceBroken, false), nil, false, "InterfaceBroken"},
		"lost, with other advice":   {nil, `"dhcp":{"state":"lost"}`, ofNode(podevent.DHCPRouteOmitted), false, "DHCPLeaseLost note:DHCPRouteOmitted"},
		"guest after a failed ADD":  {guest, open, ofNode(podevent.FailedCreatePodSandBox), true, ""},
		"guest is unconfirmed":      {guest, open, ofNode(podevent.PortSecurityOpen), true, "note:PortSecurityOpen"},
		"idle NIC of a bond":        {guest, `"dhcp":{"state":"open"}`, ofNode(podevent.StartedWithoutLease), true, ""},
		"target without an address": {target, `"dhcp":{"state":"open"}`, nil, true, ""},
	} {
		const entry = `{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp",%s}`
		p := pod("web", "", fmt.Sprintf(`{"default/lan":`+entry+`,"default/lan/1":`+entry+`}`, test.fields, leased))
		p.Labels = test.labels
		var reported Problems
		if test.event != nil {
			reported.Add(test.event)
		}
		all := Of(p, served, reported)
		var reasons []string
		for _, problem := range all[0].Problems {
			reasons = append(reasons, map[bool]string{true: "note:"}[problem.Advisory]+problem.Reason)
		}
		if got := strings.Join(reasons, " "); all[0].Works() != test.works || got != test.problems {
			t.Errorf("%s: works = %v with %q, want %v with %q", name, all[0].Works(), got, test.works, test.problems)
		}
		if name != "Event of older controller" && !all[1].Works() {
			t.Errorf("%s: the pod's other attachment has %v", name, all[1].Problems)
		}
	}
}

// TestFailedAddAfterReboot has the status that a kubelet gives a pod whose sandbox is gone.
func TestFailedAddAfterReboot(t *testing.T) {
	for name, test := range map[string]struct {
		hasSandbox corev1.ConditionStatus
		isDeleted  bool
		isListed   bool
	}{
		"no sandbox":             {hasSandbox: corev1.ConditionFalse, isListed: true},
		"the Event is old":       {hasSandbox: corev1.ConditionTrue},
		"the pod is terminating": {hasSandbox: corev1.ConditionFalse, isDeleted: true},
	} {
		p := pod("web", "default/lan", "")
		p.Status.Phase = corev1.PodRunning
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReadyToStartContainers, Status: test.hasSandbox}}
		if test.isDeleted {
			p.DeletionTimestamp = &metav1.Time{Time: now}
		}
		var reported Problems
		reported.Add(warning("web", podevent.FailedCreatePodSandBox, "no DHCP server has answered", now))
		isListed := slices.ContainsFunc(Of(p, served, reported), func(a Attachment) bool {
			return len(a.Problems) > 0 && a.Problems[0].Reason == podevent.FailedCreatePodSandBox && !a.Problems[0].Advisory
		})
		if isListed != test.isListed {
			t.Errorf("%s: status lists the failed ADD: %t, want %t", name, isListed, test.isListed)
		}
	}
}

func TestAdviceStaysWithItsAttachment(t *testing.T) {
	var reported Problems
	for _, key := range []string{"default/lan", "default/lan/2"} {
		e := warning("web", podevent.DHCPRouteOmitted, key, now)
		e.Annotations = podevent.Annotations([]podevent.Fact{{Attachment: key}})
		reported.Add(e)
	}
	var got []string
	for _, a := range Of(pod("web", "default/lan,default/lan,default/lan", ""), served, reported) {
		for _, p := range a.Problems {
			got = append(got, a.Network+" has "+p.Message)
		}
	}
	if want := "default/lan has default/lan, default/lan/2 has default/lan/2"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestTargetOnStandby(t *testing.T) {
	p := pod("target", "", `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"open"},"migration":{"standby":true}}}`)
	p.Labels = map[string]string{"vm.kubevirt.io/name": "db", "kubevirt.io/migrationJobUID": "job"}
	a := Of(p, served, Problems{})[0]
	row := (&table{now: time.Now}).row(a)
	if !slices.Contains(row, "standby") || a.PortSecurity != SecurityDisabled || !a.Works() {
		t.Errorf("got %+v with the row %q, want a working port on standby", a, row)
	}
}

func TestSourceThatHasYielded(t *testing.T) {
	for migration, want := range map[string]string{`{"standby":true}`: SecurityAddress, `{"standby":true,"yielded_to":"u2"}`: SecurityDisabled} {
		p := pod("source", "", `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ip_addresses":["10.0.0.2/24"],"ipam_mode":"dhcp",
			"dhcp":{"state":"bound"},"migration":`+migration+`}}`)
		p.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
		if a := Of(p, served, Problems{})[0]; a.PortSecurity != want || a.Standby {
			t.Errorf("%s: got %+v, want the port security %s", migration, a, want)
		}
	}
}

func TestVirtualIPOutlastsLease(t *testing.T) {
	a := Attachment{Lease: podnet.StateLost, VirtualIPs: []string{"10.1.192.42"}}
	if got := a.reachability(sitereport.Report{Verdict: sitereport.Reachable}); got != ReachabilityUnknown {
		t.Errorf("the pod is called %s, although its virtual IP may answer", got)
	}
}

func TestFaultOfNodeComesBeforeKubeletError(t *testing.T) {
	var a Attachment
	a.AddFindings([]finding.Finding{{Reason: podevent.FailedCreatePodSandBox, Impact: finding.Outage}})
	a.AddFindings([]finding.Finding{{Reason: podevent.NodeDaemonNotReady, Impact: finding.Outage, Subject: finding.Subject{Kind: finding.Node}}})
	if a.Findings[0].Reason != podevent.NodeDaemonNotReady || a.Problems[0].Reason != podevent.NodeDaemonNotReady {
		t.Errorf("got %+v and %+v", a.Findings, a.Problems)
	}
}
