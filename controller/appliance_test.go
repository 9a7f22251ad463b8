// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestApplianceRequests(t *testing.T) {
	const grants = `[{network: net, routedPrefixes: [10.0.0.0/8], subnet: 192.0.2.0/24, stations: 2, namespaces: [ns]}]`
	for name, c := range map[string]struct{ namespace, request, answer, privileges string }{
		"all that a plain pod can use": {"ns", `{"all":true}`, "granted", "{{[10.0.0.0/8] [] 0 []} [192.0.2.0/24]}"},
		"all without a grant":          {"stranger", `{"all":true}`, "granted", "{{[] [] 0 []} []}"},
		"a part":                       {"ns", `{"routed_prefixes":["10.8.0.0/16"]}`, "granted", "{{[10.8.0.0/16] [] 0 []} [192.0.2.0/24]}"},
		"too much":                     {"ns", `{"routed_prefixes":["0.0.0.0/0"]}`, "namespace ns may not route 0.0.0.0/0", "{{[] [] 0 []} []}"},
		"stations of a plain pod":      {"ns", `{"stations":1}`, "stations", "{{[] [] 0 []} []}"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, grants, func(b *bench) {
				b.wantAnswer(c.namespace, "p1", c.answer)
				e, _, err := podnet.EntryIn(b.m.Pod(c.namespace, "p1").Annotations[podnet.Annotation], "ns/net")
				if got := fmt.Sprint(e.Static.Privileges()); err != nil || got != c.privileges || e.Static.LacksApplianceAnswer() {
					t.Errorf("got the privileges %s in %+v with the error %v, want %s", got, e.Static, err, c.privileges)
				}
			}, fixture.NAD, entryPod(c.namespace, 1, `"ip_addresses":[],"static":{"appliance":`+c.request+`}`))
		})
	}
}
