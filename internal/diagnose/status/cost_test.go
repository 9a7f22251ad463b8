// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"fmt"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/growth"
)

func TestCostOfAttachments(t *testing.T) {
	for name, c := range map[string]struct {
		fields string
		// isStarting means that half of the ADDs are yet to come, and that Multus has reported no interface.
		isStarting bool
		works      bool
	}{
		"healthy":       {fields: `"dhcp":{"state":"bound","reachability":{"verdict":"reachable"}}`, works: true},
		"with problems": {fields: `"dhcp":{"state":"bound"},"port_problems":{"problems":[{"reason":"AddressInUse","message":"taken"}]}`},
		"starting":      {fields: `"dhcp":{"state":"bound"}`, isStarting: true, works: true},
	} {
		t.Run(name, func(t *testing.T) {
			growth.AssertLinear(t, 200, func(n int) func() {
				attached := n
				if c.isStarting {
					attached = n / 2
				}
				entries := growth.List(attached, func(i int) string {
					return fmt.Sprintf(`%q:{"mac_address":"0a:00:00:00:00:%02x","ip_addresses":["10.0.%[2]d.1/8"],"ipam_mode":"dhcp",%s}`, podnet.NADKey("default/lan", i), i, c.fields)
				})
				p := pod("web", growth.List(n, func(int) string { return "default/lan" }), "{"+entries+"}")
				if !c.isStarting {
					reported := growth.List(n, func(i int) string { return fmt.Sprintf(`{"interface":"net%d","mac":"0a:00:00:00:00:%02x"}`, i+1, i) })
					p.Annotations[networkstatus.Annotation] = "[" + reported + "]"
				}
				return func() {
					if all := Of(p, served, Problems{}); len(all) != n || all[0].Works() != c.works {
						t.Errorf("%d of %d attachments are listed, and the first is %+v", len(all), n, all[0])
					}
				}
			})
		})
	}
}
