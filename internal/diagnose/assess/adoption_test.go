// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	offered = `"open":true,"ranges":[{"first":"10.1.192.10","last":"10.1.192.49","per_nic":1}]`
	granted = `"granted":[{"address":"10.1.192.20/24","gateway":"10.1.192.1"}]`
)

// adoptingGuest changes evidence to that of a VM whose entry has a state and further fields.
func adoptingGuest(e *evidence.Evidence, state, fields string) *evidence.Evidence {
	e.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
	e.Subject.Annotations[podnet.Annotation] = `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"` + state + `"},` + fields + `}}`
	e.Node.Address = netip.Prefix{}
	e.Controller.Port.Addresses = []string{"7e:c9:bb:84:00:55 10.1.192.20 10.1.192.142"}
	return e
}

func TestAdoption(t *testing.T) {
	const (
		claim    = `"claims":{"addresses":["10.1.192.30"]},`
		leased   = `"ip_addresses":["10.1.192.142/24"],`
		rejected = `"rejected":[{"address":"10.1.192.30","message":"VM web has it"}]`
		recorded = `"node_problems":{"problems":[{"reason":"AddressNotAdopted","message":"a host has it"}]},`
	)
	noServer := func(e *evidence.Evidence) { e.Node.Servers = evidence.Servers{} }
	staticOnly := func(e *evidence.Evidence) {
		noServer(e)
		e.NADConfig = strings.Replace(lan, `"type":"dhcp"`, `"type":"dhcp","ipv4":"static"`, 1)
	}
	siteDown := func(e *evidence.Evidence) {
		noServer(e)
		cutOff(e)
	}
	for name, test := range map[string]struct {
		state, fields string
		change        func(*evidence.Evidence)
		// place is where it stops, or "" for nowhere. text is a part of the output.
		place, text string
	}{
		"adopted":                {"bound", `"adoption":{` + granted + `}`, nil, "", "all in order"},
		"server is down":         {"bound", `"adoption":{` + granted + `}`, noServer, "", "all in order"},
		"network without server": {"bound", `"adoption":{` + granted + `}`, staticOnly, "", "adopted by the guest: 10.1.192.20/24"},
		"cut off":                {"bound", `"adoption":{` + granted + `}`, siteDown, finding.PlaceGateway, cutOffText},
		"port lacks an address":  {"bound", leased + `"adoption":{"granted":[{"address":"10.1.192.21/24"}]}`, nil, "port security", "the annotation has 10.1.192.21"},
		"DHCP guest":             {"bound", leased + `"adoption":{` + offered + `}`, nil, "", "all in order"},
		"guest is booting":       {"open", leased + `"adoption":{` + offered + `}`, nil, "", "is leased for the guest"},
		"guest may be static":    {"open", leased + `"adoption":{` + offered + `}`, nil, "", "it may adopt one of 10.1.192.10-10.1.192.49"},
		"only IPv6 is adopted":   {"open", `"adoption":{` + offered + `,"granted":[{"address":"2001:db8::20/64"}]}`, staticOnly, "", "none is in use, but the guest has adopted"},
		"guest is silent":        {"open", `"adoption":{` + offered + `}`, staticOnly, "", "it may adopt one of 10.1.192.10-10.1.192.49"},
		"no range for namespace": {"open", `"adoption":{"open":true}`, nil, "", "no range is open to namespace default"},
		"unanswered claim":       {"open", claim + `"adoption":{` + offered + `}`, noServer, "lease", "uses 10.1.192.30, and the controller has not answered"},
		"rejected":               {"open", claim + `"adoption":{` + rejected + `}`, noServer, "lease", "VM web has it"},
		"with an unused lease":   {"open", leased + recorded + `"adoption":{` + offered + `}`, nil, "lease", "a host has it"},
		"further one rejected":   {"bound", strings.Replace(recorded, `"reason"`, `"advisory":true,"reason"`, 1) + `"adoption":{` + granted + `}`, nil, "", "a host has it"},
	} {
		e := adoptingGuest(healthy(), test.state, test.fields)
		if test.change != nil {
			test.change(e)
		}
		findings := diagnose(now, *e)
		var place string
		if stop := Stop(findings); stop != nil {
			place = stop.Place
		}
		if text := textOf(findings); place != test.place || !strings.Contains(text, test.text) {
			t.Errorf("%s: it stops at %q, want %q and the text %q:\n%s", name, place, test.place, test.text, text)
		}
	}
}

// TestPacketsFromAdoptedAddress checks that both topologies follow packets from an adopted address, and no DHCP.
func TestPacketsFromAdoptedAddress(t *testing.T) {
	for _, e := range []*evidence.Evidence{healthy(), healthyOverlay()} {
		var names []string
		for _, p := range Packets(*adoptingGuest(e, "bound", `"adoption":{`+granted+`}`)) {
			names = append(names, p.Name)
			if flow := p.Command[len(p.Command)-1]; !strings.Contains(flow, "== 10.1.192.20 ") {
				t.Errorf("%s is not from the adopted address: %s", p.Name, flow)
			}
		}
		if want := []string{arpRequest, echoRequest}; !slices.Equal(names, want) {
			t.Errorf("the packets are %q, want %q", names, want)
		}
	}
}
