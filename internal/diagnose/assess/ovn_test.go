// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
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
		findings := Diagnose(now, *e)
		f := findings[slices.IndexFunc(findings, func(f tracerow.Finding) bool { return f.Place == "port security" })]
		if f.Verdict != want || !strings.Contains(f.Evidence, missing) {
			t.Errorf("without %q: got %s (%s), want %s", missing, f.Verdict, f.Evidence, want)
		}
	}
}
