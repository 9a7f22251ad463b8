// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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
		"beside a lease":       {bound + `"ip_addresses":["10.1.192.142/24"],"adoption":{` + granted + `}`, nil, true, "10.1.192.142/24," + all + " bound unknown address -"},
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
		"refused":                 {waiting + fmt.Sprintf(problem, podevent.AddressNotAdopted, false, "10.1.192.30"), AuditNotReady, []finding.Impact{finding.AtRisk}},
		"not granted yet":         {waiting + fmt.Sprintf(problem, podevent.AddressNotAdopted, false, "10.1.192.50"), AuditNotReady, nil},
		"further address refused": {adopted + fmt.Sprintf(problem, podevent.AddressNotAdopted, true, "10.1.192.30"), AuditReady, []finding.Impact{finding.Advice}},
		"adopted":                 {adopted, AuditReady, nil},
		"cut off":                 {adopted + fmt.Sprintf(problem, podevent.SiteUnreachable, false, ""), AuditWatching, []finding.Impact{finding.Outage}},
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
