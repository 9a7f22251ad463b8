// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
)

// TestRejectedNodeSubnets has two NADs that give a node different subnets. The older one decides, unless pods have leases in the other subnet.
func TestRejectedNodeSubnets(t *testing.T) {
	c := Cluster{NADs: map[string]nadconfig.Config{}, NADsCreated: map[string]time.Time{"b/lan": time.Unix(1, 0), "a/lan": time.Unix(2, 0)}}
	for nad, subnet := range map[string]string{"b/lan": "10.50.1.0/24", "a/lan": "10.50.2.0/24"} {
		c.NADs[nad] = nadconfig.Read(nad, fmt.Sprintf(`{"name": "lan", "type": "ovn-dhcp", "netAttachDefName": %q, "topology": "layer3", "subnets": "10.50.0.0/16",
			"ipam": {"type": "dhcp", "relay": {"server": "192.0.2.2", "address": "192.0.2.50/24", "nextHop": "192.0.2.1", "nodes": ["n1"], "nodeSubnets": {"n1": %q}}}}`, nad, subnet), "")
	}
	for want, attachments := range map[string][]ListedAttachment{
		"can't be 10.50.2.0/24, because the older NetworkAttachmentDefinition b/lan": nil,
		"can't be 10.50.1.0/24, because pods on that node have leases":               {{NAD: "a/lan", Node: "n1", Address: "10.50.2.7/24", Gateway: "10.50.2.1"}},
	} {
		c.Attachments = attachments
		if got := c.rejectedNodeSubnets([]string{"a/lan", "b/lan"}); len(got) != 1 || !strings.Contains(got[0].Message(), want) {
			t.Errorf("got %+v, want one finding with %q", got, want)
		}
	}
}
