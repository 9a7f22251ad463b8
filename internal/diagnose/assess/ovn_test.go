// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestPortLacksAnAddressOfAnySource(t *testing.T) {
	const (
		entry = `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"bound","ipv6":true},
			"ip_addresses":["10.1.192.142/24","2001:db8::5/64","2001:db8::6/64"],
			"static":{"addresses":["2001:db8::5"],"virtual_ips":["10.1.192.30"],"appliance":{"all":true},"grant":{"appliance":{"stations":1}}},
			"stations":[{"mac":"02:57:00:00:00:01","state":"bound","address":"10.1.192.50/24"}],"admission":{"admitted":["02:57:00:00:00:01"]}}}`
		security = "7e:c9:bb:84:00:55 10.1.192.142 2001:db8::5 2001:db8::6 10.1.192.30,02:57:00:00:00:01 10.1.192.50 0.0.0.0"
	)
	for missing, want := range map[string]Verdict{"": OK, "2001:db8::5": Failed, "10.1.192.30": Failed, "2001:db8::6": Warning, "10.1.192.50": Warning} {
		e := healthy()
		e.Subject.Annotations[podnet.Annotation] = entry
		e.Controller.Port.PortSecurity = strings.Split(strings.Replace(security, missing, "", 1), ",")
		findings := diagnose(now, *e)
		f := findings[slices.IndexFunc(findings, func(f Row) bool { return f.Place == "port security" })]
		if f.Verdict != want || !strings.Contains(f.Evidence, missing) {
			t.Errorf("without %q: got %s (%s), want %s", missing, f.Verdict, f.Evidence, want)
		}
	}
}

func TestOVNFaults(t *testing.T) {
	for version, want := range map[string][]string{
		"":        nil,
		"25.03.0": nil,
		"25.09.3": {"northbound database"},
		"25.09.4": nil,
		"26.03.1": {"northbound database", "southbound database"},
		"26.03.2": nil,
	} {
		e := healthy()
		e.Node.OVNVersion = version
		e.Controller.Policies = []evidence.Policy{{Name: "default/p"}}
		var places []string
		for _, f := range diagnose(now, *e) {
			if strings.Contains(f.Evidence, ", OVN "+version) && f.Verdict == OK {
				places = append(places, f.Place)
			}
		}
		if !slices.Equal(places, want) {
			t.Errorf("version %q is named at %q, want %q", version, places, want)
		}
	}
}

func TestFaultOfUserspaceDatapath(t *testing.T) {
	for version, want := range map[string]bool{"": false, "3.1.0": true, "3.1.3": false} {
		e := healthy()
		e.Node.UserspaceOVSVersion = version
		e.Controller.Policies = []evidence.Policy{{Name: "default/p"}}
		got := slices.ContainsFunc(diagnose(now, *e), func(f Row) bool { return strings.Contains(f.Evidence, version+" can abort") })
		if got != want {
			t.Errorf("whether version %q is named is %v, want %v", version, got, want)
		}
	}
}
