// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"strings"
)

// maxACLName is the longest ACL.name that OVN accepts, in bytes.
const maxACLName = 63

// purposes maps the idType of an ACL, or the idName of a slot's, to its name. These names are only for people, and can
// change: OVN reads a name only if the ACL logs, which these never do.
var purposes = map[string]string{
	"auditAllow":      "audit mode: any source",
	"auditAllowARP":   "audit mode: any ARP",
	"auditBondARP":    "audit mode: ARP replies of a bond",
	"auditUntracked":  "audit mode: untracked without a policy",
	"physicalAllow":   "site: allow DHCP servers, DHCP clients and routers",
	"dhcpClientAllow": "pod: allow DHCP requests from 0.0.0.0",
	"noAddressGuard":  "pod: drop other packets from 0.0.0.0",
	"dhcpServerGuard": "pod: drop what only DHCP servers and routers send",
	"siblingARPGuard": "pod: drop ARP replies for its other interfaces",
	"routedARPGuard":  "router: drop ARP from its routed prefixes",

	"openPortPhysical":      "site: allow frames with an open port's MAC address",
	"openPortGuard":         "open port: drop packets from another's address",
	"openPortGuardARP":      "open port: drop ARP from another's address",
	"openPortAllow":         "open port: allow requests for an address",
	"openPortAllowARP":      "open port: allow ARP probes",
	"openPortAddresses":     "open port: allow its own addresses",
	"openPortSlot":          "open port: allow its own addresses",
	"openPortUntracked":     "open port: keep other addresses out of conntrack",
	"openPortChooses":       "open port: allow any free address (learn: all)",
	"openPortDeny":          "open port: drop the rest",
	"openPortDenyMulticast": "open port: drop other broadcast and multicast",
	"openPortIPv6":          "open port: allow IPv6 only if the network has it",
	"staticRangeGuard":      "open port: drop packets from static ranges",
	"nodeGuard":             "open port: drop packets from a node's address",
	"nodeGuardARP":          "open port: drop ARP from a node's address",
	"virtualIPAllow":        "open port: allow its virtual IPs",
	"routedAllow":           "open port: allow its routed prefixes",
	"siblingAllow":          "open port: allow the addresses of the VM's other NICs",

	"dhcpServerAllow":    "DHCP server or relay: allow its IPv4 replies",
	"dhcpv6ServerAllow":  "DHCP server or relay: allow its IPv6 replies",
	"dhcpAgentUntracked": "DHCP server or relay: keep requests out of conntrack",
	"ipv6RouterAllow":    "router: allow advertisements and redirects",

	"answeredPortGuard": "answer by OVN: keep the guest's DHCP from the site",
	"stationsAllow":     "answer by OVN: let the stations' DHCP reach the site",

	"nodeGuardToLearner":  "learner: receive ARP even from a node's address",
	"unseenPortAllowARP":  "guest on a VF: allow ARP from an address to adopt",
	"unseenPortToLearner": "guest on a VF: deliver unchecked ARP to the learner",
	"unseenPortToOthers":  "guest on a VF: keep unchecked ARP from other hosts",
	"unseenPortProbe":     "guest on a VF: deliver ARP probes",

	"takenARPAllow":     "guest of ovnkube-node: admit ARP from another's address",
	"takenARPToLearner": "guest of ovnkube-node: deliver ARP to the learner",
	"takenARPPhysical":  "guest of ovnkube-node: deliver ARP from other nodes",
	"takenARPToOthers":  "guest of ovnkube-node: drop ARP from another's address",
	"ownARP":            "guest of ovnkube-node: deliver ARP from its own address",

	"isolatedPortFrom":  "migration: drop frames from the waiting port",
	"isolatedPortTo":    "migration: drop frames to the waiting port",
	"otherHostsGuard":   "migration: drop unicast that is for other hosts",
	"announcementGuard": "migration: drop gratuitous ARP from the source",

	"dhcpRequestUntracked": "policies: keep DHCP requests out of conntrack",
	"dhcpReplyUntracked":   "policies: keep DHCP replies out of conntrack",
}

// guardACLName returns a name that says what an ACL is for. A kind that purposes lacks is its own name.
func guardACLName(externalIDs map[string]string) string {
	kind := cmp.Or(externalIDs[idType], externalIDs[idName])
	return cmp.Or(purposes[kind], kind)
}

// policyACLName returns the name that OVN-Kubernetes gives to an ACL of a policy. It appears in logs, and must not change.
func policyACLName(externalIDs map[string]string) string {
	name := "NP:" + externalIDs[idName] + ":" + externalIDs[idDirection]
	if index, ok := externalIDs[idGress]; ok {
		name += ":" + index
	}
	return name[:min(len(name), maxACLName)]
}

// guardSetPrefix returns the readable beginning of the name of a guard's address set, such as "openPorts_mac_". The
// values must consist of letters and digits, because OVN parses the name as an identifier.
func guardSetPrefix(identity []id) string {
	var prefix strings.Builder
	for _, i := range identity {
		prefix.WriteString(i.value + "_")
	}
	return prefix.String()
}
