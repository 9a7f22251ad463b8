// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"encoding/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Declaration is the OVN network that a NAD names; the zero value stands for none.
type Declaration struct {
	Network string
	Plugin  string // the CNI plugin type
	DHCP    bool   // ipam.type is dhcp
}

func parseDeclaration(config string) Declaration {
	type plugin struct {
		Type, Topology string
		IPAM           struct{ Type string }
	}
	var whole struct {
		plugin
		Name    string
		Plugins []plugin
	}
	_ = json.Unmarshal([]byte(config), &whole) // what can be read counts
	for _, p := range append(whole.Plugins, whole.plugin) {
		if p.Topology != "" {
			return Declaration{Network: whole.Name, Plugin: p.Type, DHCP: p.IPAM.Type == podnet.IPAMTypeDHCP}
		}
	}
	return Declaration{}
}
