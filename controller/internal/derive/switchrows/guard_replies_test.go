// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"fmt"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// TestReplySlotHasGrantedSources checks that an open port keeps the connections of its virtual IPs and routed prefixes.
func TestReplySlotHasGrantedSources(t *testing.T) {
	const mac = "0a:00:00:00:00:01"
	port := nbdb.Port{Addresses: []string{mac + " 192.0.2.1"}, PortSecurity: []string{mac + " 0.0.0.0/0 192.0.2.9 198.51.100.0/24"}}
	summary := nbrows.Summarize(rowgroup.Key{Kind: rowgroup.KindPort}, nbdb.Rows{Ports: []nbdb.Port{port}})
	got := fmt.Sprint(parseSources(replySlotMembership("net", summary).Element))
	if want := "[192.0.2.1/32 192.0.2.9/32 198.51.100.0/24]"; got != want {
		t.Errorf("the tracked sources are %s, want %s", got, want)
	}
}
