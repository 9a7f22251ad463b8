// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"strings"
	"testing"
)

func TestMistakenNADs(t *testing.T) {
	text := Analyze(Cluster{NADs: []NAD{
		{Name: "shop/lan", Config: `{"name":"lan","type":"ovn-dhcp","netAttachDefName":"shop/lan","topology":"localnet","vlan":310,"bridge":"br0","ipam":{"type":"dhcp"}}`},
		{Name: "shop/other", Config: `{"name":"other","type":"bridge","vlan":310,"ipam":{"type":"dhcp"}}`},
	}}, Options{}).Text()
	contains(t, text, "Correct NetworkAttachmentDefinition shop/lan", `did you mean "vlanID"?`, `no effect: "bridge"`)
	if strings.Contains(text, "shop/other") {
		t.Errorf("the report names another plugin's network:\n%s", text)
	}
}
