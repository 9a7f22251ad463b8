// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
)

// macSecurityKey is the key with which OVN-Kubernetes turns a network's port security on or off (OKEP-3926).
const macSecurityKey = "macSecurityMode"

// WhyMACSecurity says why MAC security can't be disabled on a DHCP network.
const WhyMACSecurity = "leases, port security and policies rely on each port sending only from its own MAC address; " +
	"for guests with several MAC addresses, a cluster administrator can grant the privilege stations or virtualMACs (docs/guides/appliances.md), " +
	"or let all addresses pass by a NetworkGrant with portSecurity: Audit (docs/guides/audit-mode.md)"

// macSecurityWarning returns a warning if a plugin's configuration asks for anything but port security.
func macSecurityWarning(plugin jsonobject.Object) string {
	value := plugin.Get(macSecurityKey)
	if value == nil || slices.Contains(emptyValues, string(value)) || stringValue(value) == "enabled" {
		return ""
	}
	return fmt.Sprintf("%s: %s is ignored, and MAC security stays on: %s", macSecurityKey, formatValue(value), WhyMACSecurity)
}

// formatValue returns a JSON value in a form that is short and safe to print.
func formatValue(value json.RawMessage) string {
	var decoded any
	_ = json.Unmarshal(value, &decoded) // it is part of a valid document
	switch decoded.(type) {
	case bool, float64:
		return fmt.Sprint(decoded)
	case string:
		return quoteASCII(stringValue(value))
	}
	return quoteASCII(string(value))
}
