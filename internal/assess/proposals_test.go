// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/tracerow"
)

func TestProposalsForAdoption(t *testing.T) {
	rejected := func(addr string) string {
		return `"node_problems":{"problems":[{"reason":"AddressNotAdopted","message":"no","facts":{"address":"` + addr + `"}}]},`
	}
	for name, test := range map[string]struct{ fields, want string }{
		"unknown address":  {`"adoption":{"open":true}`, "{addresses: ADDRESS, subnet: SUBNET}], adoption: {enabled: true}}}"},
		"unknown subnet":   {rejected("10.1.192.60") + `"adoption":{"open":true}`, "{addresses: 10.1.192.60, subnet: SUBNET}]"},
		"second address":   {rejected("10.1.192.60") + `"adoption":{` + granted + `}`, "subnet: 10.1.192.0/24}], adoption: {enabled: true, addressesPerNIC: 2}"},
		"in an open range": {rejected("10.1.192.30") + `"adoption":{` + offered + `}`, ""},
		"gateway":          {rejected("10.1.192.1") + `"adoption":{"ranges":[{"first":"10.1.192.9","last":"10.1.192.9","gateway":"10.1.192.1","per_nic":1}]}`, ""},
	} {
		text := tracerow.Text(Diagnose(now, *adoptingGuest(healthy(), "open", test.fields)))
		_, proposal, ok := strings.Cut(text, "spec: {network: {name: 'lan'}, namespaces: ['default']")
		if ok != (test.want != "") || !strings.Contains(proposal, test.want) {
			t.Errorf("%s: want the proposal %q:\n%s", name, test.want, text)
		}
	}
}
