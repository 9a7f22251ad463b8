// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package limit has the limits of the lists that users write, and keeps the message about a list's mistakes short.
//
// The one reader of each input enforces its limits, so they are the same for the Kubernetes API and a directory, and for all
// daemons and commands. The manual lists them in docs/reference/limits.md, and test/limits compares that table with the
// readers and the CRDs. Lowering a limit makes objects invalid that workloads may be using.
package limit

// Limits of a network's configuration.
const (
	// NADBytes leaves room for NodeSubnets nodes with long names.
	NADBytes = 512 << 10
	// JSONValues limits a network's configuration and a pod's network selection as a whole, since both may have lists for
	// other programs.
	JSONValues = 25000
	// UnknownKeys is lower than JSONValues, because each such key is compared with all of ours to find a misspelling.
	UnknownKeys = 256
	// Plugins limits a CNI plugin list.
	Plugins = 64
	// DHCPOptions limits ipam.provide and ipam.request. DHCP has 254 options.
	DHCPOptions = 256
	// GatewayNodes limits ipam.relay.nodes. Each gateway node probes all other nodes (BFD).
	GatewayNodes = 8
	// NodeSubnets is the number of nodes that Kubernetes supports.
	NodeSubnets = 5000
)

// Limits of a pod's annotations.
const (
	// Selections is higher than Attachments, because a pod also selects the networks of other plugins.
	Selections = 1024
	// Attachments limits the entries of a pod's annotation, and so its logical ports. It also limits the keys of the
	// annotations that ask for something on each attachment.
	Attachments = 256
	// TrunkVLANs limits the tagged VLANs on all NICs of a VM together.
	TrunkVLANs = 100
	// StaticAddresses allows an attachment one address of each family.
	StaticAddresses = 2
	// VirtualIPs limits the virtual IPs of an attachment, and VirtualIPRanges the runs of consecutive addresses among them.
	VirtualIPs      = 512
	VirtualIPRanges = 16
)

// Limits of the privileges that a pod asks for, or that an administrator grants.
const (
	RoutedPrefixes = 32
	VirtualMACs    = 8
	Roles          = 16
)

// Limits of NetworkGrants and of other lists that an administrator writes.
const (
	GrantRanges  = 64
	GrantSubnets = 32
	// DNSServers limits the DNS servers of a range, which OVN may have to send in one DHCP option.
	DNSServers = 16
	// Namespaces is the number of namespaces up to which Kubernetes tests its scalability.
	Namespaces = 10000
	// SelectorTerms limits the labels, expressions and values of a label selector together. One may name each namespace.
	SelectorTerms = Namespaces
	// StaticRanges limits the items of the flag and of the annotation. Each is compared with all earlier ones.
	StaticRanges = 2000
	// LabelPrefixes limits the prefixes of VirtualMachines' labels. Each label of a VM is compared with all of them.
	LabelPrefixes = 256
)

// Limits of MultiNetworkPolicies and NetworkQoS.
const (
	// PolicyElements limits the rules, peers, prefixes, ports and labels of an object together. Prefixes count as they are
	// in a match, after exceptions are cut out.
	PolicyElements = 10000
	// PolicyElementsOnAllNetworks limits an object's elements times its networks, each of which has a copy of the rows.
	PolicyElementsOnAllNetworks = 50000
	// PolicyNADs lets a policy name a network's NAD in each namespace.
	PolicyNADs = Namespaces
	// QoSNetworkSelectors and QoSRules are the limits in OVN-Kubernetes' CRD.
	QoSNetworkSelectors = 5
	QoSRules            = 20
)

// Limits of other objects.
const (
	// ServiceSelectorBytes limits the time that a tenant's selector takes for each changed pod.
	ServiceSelectorBytes = 4096
	// ACLLoggingValues limits the JSON values in the annotation that turns on a namespace's logging.
	ACLLoggingValues = 256
	// NodeValues limits the JSON values in each annotation that lists a node's addresses.
	NodeValues = 5000
	// FileBytes limits a file in a directory of objects. It is more than etcd stores of one object, and parsing YAML can
	// take 200 times as much memory.
	FileBytes = 2 << 20
)
