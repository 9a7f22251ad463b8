// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"slices"
	"strings"
)

// Other programs and administrators have keys of their own in external_ids and options. So Diff
// removes only the keys that this product writes: those with ownPrefix, and those in managedKeys.

const ownPrefix = "ovn-dhcp-ipam/"

// ruleKeys are the keys of external_ids that identify the rows of policies, guards and QoS.
var ruleKeys = []string{
	NetworkKey, IDKey, controllerKey, "k8s.ovn.org/owner-type", "k8s.ovn.org/name",
	"direction", "type", "gress-index", "port-policy-protocol", "ip-block-index", "ip-family", "rule-index",
}

// managedKeys must keep the keys that earlier releases wrote.
var managedKeys = map[reference][]string{
	{"Logical_Switch", externalIDs}:      {NetworkKey, "k8s.ovn.org/role", "k8s.ovn.org/topology"},
	{"Logical_Switch_Port", externalIDs}: {NetworkKey, "k8s.ovn.org/nad", "k8s.ovn.org/topology", "namespace", "pod"},
	{"Logical_Switch_Port", "options"}:   {"iface-id-ver", "requested-chassis", "disable_garp_rarp", "network_name", "router-port"},
	{"Port_Group", externalIDs}:          ruleKeys,
	{"Address_Set", externalIDs}:         ruleKeys,
	{"ACL", externalIDs}:                 ruleKeys,
	{"ACL", "options"}:                   {"apply-after-lb"},
	{"QoS", externalIDs}:                 ruleKeys,
	{"Logical_Router", externalIDs}:      {NetworkKey},
	{"Logical_Router", "options"}:        {"mac_binding_age_threshold"},
	{"Logical_Router_Port", externalIDs}: {NetworkKey},
	{"DHCP_Options", "options"}: {
		"server_id", "server_mac", "lease_time", "T1", "T2", "router", "mtu", "dns_server", "ntp_server",
		"domain_name", "domain_search_list", "classless_static_route", "ms_classless_static_route",
	},
}

// isManagedKey reports whether Diff removes a key of a map when the wanted row lacks it.
func isManagedKey(in reference, key string) bool {
	if key == recomputeKey { // Apply writes it, and no row wants it
		return false
	}
	return strings.HasPrefix(key, ownPrefix) || slices.Contains(managedKeys[in], key)
}
