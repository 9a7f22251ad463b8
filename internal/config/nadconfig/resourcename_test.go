// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

func TestResourceName(t *testing.T) {
	config := Read("ns/lan", `{"cniVersion": "1.0.0", "name": "lan", "type": "ovn-dhcp", "netAttachDefName": "ns/lan",
		"topology": "localnet", "physicalNetworkName": "physnet", "vlanID": 100, "ipam": {"type": "dhcp"}}`, "")
	for name, want := range map[string]struct{ isDevice, isMistake bool }{
		"":                             {},
		"example.com/vf":               {isDevice: true},
		"ovn-dhcp-ipam.io/physnet.100": {},
		"ovn-dhcp-ipam.io/physnet.200": {isMistake: true},
		"ovn-dhcp-ipam/physnet.100":    {isMistake: true},
	} {
		annotations := map[string]string{noderesource.NADAnnotation: name}
		if got := NamesDevices(annotations); got != want.isDevice {
			t.Errorf("%q: NamesDevices = %v", name, got)
		}
		got := config.ResourceMistake(NamedResource(annotations))
		if strings.Contains(got, "must be ovn-dhcp-ipam.io/physnet.100") != want.isMistake {
			t.Errorf("%q: ResourceMistake = %q", name, got)
		}
	}
}
