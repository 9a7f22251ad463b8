// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import "testing"

func TestGatewayTakesNoShare(t *testing.T) {
	items, err := ParseAnnotation(`
- {range: 192.0.2.1-192.0.2.11, subnet: 192.0.2.0/24, gateway: 192.0.2.1, namespaces: [shop], adopt: true}
- {range: 192.0.2.1, subnet: 192.0.2.0/24, gateway: 192.0.2.1, namespaces: [firewall]}`)
	if err != nil {
		t.Fatal(err)
	}
	items[1].Ranges, items[1].Err = withGatewayRanges(items[1].Ranges)
	if got := Merge(items).Ranges.NamespaceLimit(items[0].Ranges[0]); got != 10 || items[1].Err != nil {
		t.Errorf("the share is %d with the error %v, want 10", got, items[1].Err)
	}
}
