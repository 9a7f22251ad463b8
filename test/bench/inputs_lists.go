// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// input is a list that a user can write.
type input struct {
	name string
	// limit is the most elements that the product accepts, unless the list's row says otherwise.
	usual, limit int
	// generate gives a trial a list of n elements. In an invalid trial they are all wrong, as far as the API server allows that.
	generate func(t *trial, n int)
}

// policyRoom is how many elements of a policy or QoS are left for the list that is measured.
const policyRoom = limit.PolicyElements - 10

// localnetInputs leaves out the lists whose limit is at most 20. Those that need tagged VLANs come last, since each VLAN
// slows the physical network down.
var localnetInputs = []input{
	{"options in ipam.provide", 3, limit.DHCPOptions, providedOptions},
	{"options in ipam.request", 3, limit.DHCPOptions, requestedOptions},
	{"unknown keys of a NAD", 2, limit.UnknownKeys, unknownKeys},
	{"NADs of one network", 5, 200, nadsOfNetwork}, // Their number has no limit.
	{"rules of a policy", 10, policyRoom / 2, policyRules},
	{"peers of a policy", 10, policyRoom / 2, policyPeers},
	{"ports of a policy", 10, policyRoom, policyPorts},
	{"exceptions of a policy", 10, policyRoom/2 - 32, policyExceptions},
	{"NADs in policy-for", 2, limit.PolicyNADs, policyNADs},
	{"destinations of a QoS", 10, policyRoom / 2, qosDestinations},
	{"ranges of a grant", 2, limit.GrantRanges, grantRanges},
	{"namespaces of a grant", 5, limit.Namespaces, grantNamespaces},
	{"items of static-ranges", 10, limit.StaticRanges, staticRanges},
	{"virtual IPs", 5, limit.VirtualIPs, virtualIPs},
	{"routed prefixes", 1, limit.RoutedPrefixes, routedPrefixes},
	{"addresses of a node", 10, limit.NodeValues - 1, nodeAddresses},
	{"elements of a network selection", 2, limit.Selections, selectionElements},
	{"attachments of a pod", 2, limit.Attachments / 4, podAttachments}, // All would take longer than the other lists together.
	{"VLANs of a trunk", 2, limit.TrunkVLANs, trunkVLANs},
}

// layer3Inputs need a site with zones.
var layer3Inputs = []input{
	{"node subnets", 50, limit.NodeSubnets, nodeSubnets},
}

// joined returns n elements, separated by commas.
func joined(n int, element func(i int) string) string {
	elements := make([]string, n)
	for i := range elements {
		elements[i] = element(i)
	}
	return strings.Join(elements, ",")
}

// list returns n elements that are numbered from 1 on, in the format for a valid or an invalid trial.
func (t *trial) list(n int, valid, invalid string) string {
	return joined(n, func(i int) string { return fmt.Sprintf(t.either(valid, invalid), i+1) })
}

func (t *trial) either(valid, invalid string) string {
	if t.isValid {
		return valid
	}
	return invalid
}

// nad returns a NAD of the trial's network on a VLAN.
func (t *trial) nad(name string, vlan int) site.Network {
	n := t.LAN()
	n.Namespace = t.name
	n.Name = name
	n.Config["name"] = t.name
	if vlan != 0 {
		n.Config["name"] = fmt.Sprint(t.name, "vlan", vlan)
		n.Config["vlanID"] = vlan
	}
	return n
}

func (t *trial) ipam() map[string]any { return t.attached[0].Config["ipam"].(map[string]any) }

// inSubnet returns the i-th address of 10.100.0.0/16, the subnet of all static ranges.
func inSubnet(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 100, byte(i >> 8), byte(i)}) }

// dhcpOptions repeats the codes for a site's own use, so that the messages fit into a packet.
func (t *trial) dhcpOptions(n int) (options []map[string]string) {
	for i := range n {
		options = append(options, map[string]string{"option": t.either("", "x") + fmt.Sprint(224+i%30)})
	}
	return options
}

func providedOptions(t *trial, n int) {
	options := t.dhcpOptions(n)
	for _, option := range options {
		option["value"] = "v"
	}
	t.ipam()["provide"] = options
}

func requestedOptions(t *trial, n int) { t.ipam()["request"] = t.dhcpOptions(n) }

// unknownKeys are ignored, unless they look like a misspelled one.
func unknownKeys(t *trial, n int) {
	for i := range n {
		t.attached[0].Config[t.either(fmt.Sprint("note", i), "physicalNetworkName"+string(rune('a'+i%26))+string(rune('a'+i/26)))] = "v"
	}
}

// nodeSubnets has the subnet of the site's node, and those of nodes that have yet to join.
func nodeSubnets(t *trial, n int) {
	layer3 := t.Layer3(t.name)
	layer3.Namespace = t.name
	t.isTolerated = true // An invalid subnet stops only the pods of its own node.
	t.attached[0] = layer3
	subnets := t.ipam()["relay"].(map[string]any)["nodeSubnets"].(map[string]string)
	for i := 1; i < n; i++ {
		subnets[fmt.Sprint("worker-", i)] = fmt.Sprintf("10.%s.%d.%d/30", t.either("60", "61"), 2+i/64, i%64*4)
	}
}

// nadsOfNetwork are invalid if each has another MTU.
func nadsOfNetwork(t *trial, n int) {
	for i := 1; i < n; i++ {
		other := t.nad(fmt.Sprint("other", i), 0)
		if !t.isValid {
			other.Config["mtu"] = podnet.DefaultMTU + i
		}
		t.otherNADs = append(t.otherNADs, other)
	}
	t.isTolerated = true
}

func (t *trial) policy(nads, rules string) {
	t.isTolerated = true
	t.judged = append(t.judged, fmt.Sprintf(`
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: %s, name: %[1]s, annotations: {k8s.v1.cni.cncf.io/policy-for: %q}}
spec: {podSelector: {}, ingress: [%s]}`, t.name, nads, rules))
}

func policyRules(t *trial, n int) {
	t.policy(network, t.list(n, "{ports: [{port: %d}]}", "{ports: [{port: -%d}]}"))
}

func policyPeers(t *trial, n int) {
	t.policy(network, "{from: ["+t.list(n, "{podSelector: {matchLabels: {app: a%d}}}", "{podSelector: {matchLabels: {app: a %d}}}")+"]}")
}

func policyPorts(t *trial, n int) {
	t.policy(network, "{ports: ["+t.list(n, "{port: %d}", "{port: -%d}")+"]}")
}

// policyExceptions leave one address between each two.
func policyExceptions(t *trial, n int) {
	exceptions := joined(n, func(i int) string { return inSubnet(2*i).String() + t.either("/32", "/33") })
	t.policy(network, "{from: [{ipBlock: {cidr: 10.100.0.0/16, except: ["+exceptions+"]}}]}")
}

// policyNADs has different names only if it is invalid: these NADs don't exist.
func policyNADs(t *trial, n int) {
	t.policy(network+","+joined(n-1, func(i int) string { return t.either(network, fmt.Sprint("missing", i)) }), "{}")
}

func qosDestinations(t *trial, n int) {
	t.isTolerated = true
	destinations := t.list(n, "{podSelector: {matchLabels: {app: a%d}}}", "{podSelector: {matchLabels: {app: a %d}}}")
	t.judged = append(t.judged, fmt.Sprintf(`
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: %s, name: %[1]s}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}, networkSelector: {}}
  priority: 10
  egress: [{dscp: 8, classifier: {to: [%s]}}]`, t.name, destinations))
}

func (t *trial) grant(network, namespaces, granted string) string {
	return fmt.Sprintf(`
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: %s}
spec: {network: {name: %s}, namespaces: [%s], %s}`, t.name, network, namespaces, granted)
}

// requestVirtualIPs asks for a kind of static address for which the ADD needs no probe.
func (t *trial) requestVirtualIPs(first, last netip.Addr) {
	t.annotations[selection.VirtualAnnotation] = fmt.Sprintf(`{%q: "%s-%s"}`, network, first, last)
}

// grantRanges are invalid if they give one address different gateways. The API server finds all simpler mistakes.
func grantRanges(t *trial, n int) {
	ranges := joined(n, func(i int) string {
		if t.isValid {
			return fmt.Sprintf("{addresses: %s, subnet: 10.100.0.0/16}", inSubnet(n-i))
		}
		return fmt.Sprintf("{addresses: %s, subnet: 10.100.0.0/16, gateway: %s}", inSubnet(1), inSubnet(2+i))
	})
	t.judged = append(t.judged, t.grant(t.name, t.name, "ranges: ["+ranges+"]"))
	t.requestVirtualIPs(inSubnet(1), inSubnet(1))
}

// grantNamespaces need not exist. The invalid grant names an unknown network.
func grantNamespaces(t *trial, n int) {
	namespaces := t.list(n-1, "team%d", "team%d") + "," + t.name
	t.judged = append(t.judged, t.grant(t.either(t.name, "unknown"), namespaces, "ranges: [{addresses: 10.100.0.0/24, subnet: 10.100.0.0/16}]"))
	t.requestVirtualIPs(inSubnet(1), inSubnet(1))
}

// staticRanges are in the annotation of a ClusterUserDefinedNetwork that selects no namespace, so the trial brings its own NAD.
func staticRanges(t *trial, n int) {
	items := joined(n, func(i int) string {
		return fmt.Sprintf("{range: %s, subnet: 10.100.0.0/16, gateway: %s, namespaces: [%s]}", inSubnet(n-i), t.either("10.100.255.254", "10.101.0.1"), t.name)
	})
	t.manifests = append(t.manifests, fmt.Sprintf(`
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: %s, annotations: {%s: "[%s]"}}
spec:
  namespaceSelector: {matchLabels: {selected: never}}
  network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: %s, ipam: {mode: Disabled}}}`,
		t.name, staticrange.Annotation, items, t.Lab.Phys.Network))
	t.attached[0].Config["name"] = podnet.ClusterNetworkName(t.name)
	t.requestVirtualIPs(inSubnet(1), inSubnet(1))
}

// virtualIPs are invalid if the namespace has another range.
func virtualIPs(t *trial, n int) {
	t.manifests = append(t.manifests, t.grant(t.name, t.name, "ranges: [{addresses: "+t.either("10.100.0.0/22", "10.100.4.0/22")+", subnet: 10.100.0.0/16}]"))
	t.requestVirtualIPs(inSubnet(1), inSubnet(n))
}

// routedPrefixes are invalid if the namespace may route others.
func routedPrefixes(t *trial, n int) {
	granted := fmt.Sprintf("subnets: [%s], privileges: {routedPrefixes: [%s]}", t.Lab.Phys.Subnet, t.list(n, "10.100.%d.0/24", "10.101.%d.0/24"))
	t.manifests = append(t.manifests, t.grant(t.name, t.name, granted))
	t.annotations[selection.ApplianceAnnotation] = fmt.Sprintf(`{%q: {"routedPrefixes": [%s]}}`, network, t.list(n, `"10.100.%d.0/24"`, `"10.100.%d.0/24"`))
}

// nodeAddresses belong to a node without a daemon.
func nodeAddresses(t *trial, n int) {
	addresses := joined(n, func(i int) string { return `"` + inSubnet(i+1).String() + t.either("/32", "/33") + `"` })
	t.manifests = append(t.manifests, fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s, annotations: {k8s.ovn.org/host-cidrs: '[%s]'}}}`, t.name, addresses))
	t.isTolerated = true
}

// selectionElements has one element for us, and further ones for another plugin.
func selectionElements(t *trial, n int) {
	t.otherNADs = append(t.otherNADs, site.Network{Namespace: t.name, Name: "other", Config: map[string]any{"name": "other", "type": "macvlan"}})
	others := t.list(n-1, `{"name": "other", "interface": "other%d"}`, `{"name": "other", "interface": %d}`)
	t.annotations[podnet.SelectionAnnotation] = fmt.Sprintf(`[{"name": %q},%s]`, network, others)
}

// podAttachments are on four VLANs, so that 256 would stay below the node's port limit. They are invalid if their NADs are.
func podAttachments(t *trial, n int) {
	t.vlans = min(n, 4)
	t.attached = nil
	for i := range n {
		nad := t.nad(fmt.Sprint("lan", i), 1+i%t.vlans)
		nad.Config["role"] = t.either(podnet.RoleSecondary, "primary")
		t.attached = append(t.attached, nad)
	}
}

// trunkVLANs are invalid if their NADs don't exist.
func trunkVLANs(t *trial, n int) {
	t.isVM = true
	t.vlans = n
	for id := 1; id <= n; id++ {
		t.otherNADs = append(t.otherNADs, t.nad(fmt.Sprint("vlan", id), id))
	}
	t.annotations[trunk.Annotation] = `{"nic1": [` + t.list(n, `"vlan%d"`, `"missing%d"`) + `]}`
}
