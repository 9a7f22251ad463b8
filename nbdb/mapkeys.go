// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// Other programs and administrators have keys of their own in external_ids and options. So Diff
// removes only the keys that this product writes: those with ownPrefix, and those in managedKeys.

const ownPrefix = "ovn-dhcp-ipam/"

// retainedKeys have ownPrefix, and stay though no row wants them.
var retainedKeys = []string{
	recomputeKey,        // Apply writes it
	"ovn-dhcp-ipam/nad", // on the switches of format 1, which open unchanged
}

// ruleKeys are the keys of external_ids that identify the rows of policies, guards and QoS.
var ruleKeys = []string{
	NetworkKey, IDKey, controllerKey, "k8s.ovn.org/owner-type", "k8s.ovn.org/name",
	"direction", "type", "gress-index", "port-policy-protocol", "ip-block-index", "ip-family", "rule-index",
}

// managedKeys must keep the keys that earlier releases wrote.
var managedKeys = map[reference][]string{
	{nb.LogicalSwitchTable, externalIDs}:     {NetworkKey, "k8s.ovn.org/role", "k8s.ovn.org/topology"},
	{nb.LogicalSwitchPortTable, externalIDs}: {NetworkKey, "k8s.ovn.org/nad", "k8s.ovn.org/topology", "namespace", "pod"},
	{nb.LogicalSwitchPortTable, "options"}:   {"iface-id-ver", "requested-chassis", "disable_garp_rarp", "disable_arp_nd_rsp", "force_fdb_lookup", "network_name", "router-port", "mcast_flood", "requested-tnl-key"},
	{nb.PortGroupTable, externalIDs}:         ruleKeys,
	{nb.AddressSetTable, externalIDs}:        ruleKeys,
	{nb.ACLTable, externalIDs}:               ruleKeys,
	{nb.ACLTable, "options"}:                 {"apply-after-lb"},
	{nb.QoSTable, externalIDs}:               ruleKeys,
	{nb.LogicalRouterTable, externalIDs}:     {NetworkKey},
	{nb.LogicalRouterTable, "options"}:       {"mac_binding_age_threshold", "always_learn_from_arp_request"},
	{nb.LogicalRouterPortTable, "options"}:   {"gateway_mtu"},
	{nb.LogicalSwitchTable, "other_config"}:  {"dhcp_relay_port", "interconn-ts", "requested-tnl-key", "fdb_age_threshold"},
	{nb.LogicalRouterPortTable, externalIDs}: {NetworkKey},
	{nb.CoppTable, "meters"}:                 {"arp-resolve", "icmp4-error"},
	{nb.DHCPOptionsTable, "options"}: {
		"server_id", "server_mac", "lease_time", "T1", "T2", "router", "mtu", "dns_server", "ntp_server",
		"domain_name", "domain_search_list", "classless_static_route", "ms_classless_static_route",
	},
}

// isManagedKey reports whether Diff removes a key of a map when the wanted row lacks it.
func isManagedKey(in reference, key string) bool {
	if slices.Contains(retainedKeys, key) {
		return false
	}
	return strings.HasPrefix(key, ownPrefix) || slices.Contains(managedKeys[in], key)
}
