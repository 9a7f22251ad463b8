// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rowgroup

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Kind says what a group of rows is for. The numbers are not stored anywhere: rows have the names.
type Kind uint8

// Kinds of groups.
const (
	// KindNetwork is a network's switch, and everything else that belongs
	// to the network as a whole.
	KindNetwork Kind = iota + 1
	// KindPort is the port of one attachment of a pod.
	KindPort
	// KindNodePort is the port of a node's daemon on a layer2 network.
	KindNodePort
	// KindTransit is the switch that joins the zones of a layer2 network, with its ports.
	KindTransit
	// KindPolicy is a policy on a network: the port group of its pods, and its ACLs.
	KindPolicy
	// KindDeny is the default deny for a namespace on a network in one direction: the port group
	// of the pods that policies isolate, and the ACLs that isolate them.
	KindDeny
	// KindSet is an address set of a network.
	KindSet
	// KindOptions is a row of DHCP_Options, with which OVN answers guests of a network.
	KindOptions
	// KindQoS is a QoS on a network.
	KindQoS
	// KindLease is the stored lease of a virtual machine's MAC address on a network.
	KindLease

	// These groups have no rows, but others are derived from them: the status of all NADs, the
	// networks that a policy or QoS applies to, and the policies and QoS that apply to a port.
	kindNADs
	kindCompilePolicy
	kindCompileQoS
	KindSelection

	// KindRemotePorts has no rows. It is the decision which ports of other zones this zone's rules need.
	KindRemotePorts

	// KindAdoption is the record of an adopted address. It has no rows, since it is stored outside OVN.
	KindAdoption

	// KindNodeAddresses has no rows. It is the list of the nodes' addresses that a network's guests can't choose.
	KindNodeAddresses

	// KindNodeSubnets has no rows. It is the decision which subnet each node of a layer3 network has.
	KindNodeSubnets
)

// kindNames has the text with which the keys of each kind begin.
var kindNames = [...]string{
	KindNetwork:       "network",
	KindPort:          "port",
	KindNodePort:      "node",
	KindTransit:       "transit",
	KindPolicy:        "policy",
	KindDeny:          "deny",
	KindSet:           "set",
	KindOptions:       "dhcp",
	KindQoS:           "qos",
	KindLease:         "lease",
	kindNADs:          "nads",
	kindCompilePolicy: "compile-policy",
	kindCompileQoS:    "compile-qos",
	KindSelection:     "selection",
	KindRemotePorts:   "remote-ports",
	KindAdoption:      "adoption",
	KindNodeAddresses: "node-addresses",
	KindNodeSubnets:   "node-subnets",
}

// String returns the text with which the keys of this kind begin.
func (k Kind) String() string { return kindNames[k] }

// Key names a group of rows. The controller has a dozen copies of each port's, so it is small: its parts are
// cut from one text when they are asked for.
type Key struct {
	Kind Kind
	// owner is the kind and the parts, with a slash before each. Only the first part can have slashes of its own.
	owner string
}

func newKey(kind Kind, parts ...string) Key {
	return Key{kind, kind.String() + "/" + strings.Join(parts, "/")}
}

// parts returns the network or NAD key, the namespace and the name, as far as a key of this kind has them.
func (k Key) parts() (first, namespace, name string) {
	_, first, _ = strings.Cut(k.owner, "/")
	switch k.Kind {
	case KindNetwork, KindTransit, KindNodeAddresses, KindNodeSubnets:
		return first, "", ""
	case KindSet, KindOptions, KindNodePort, KindAdoption:
		first, name = cutLast(first)
		return first, "", name
	}
	first, name = cutLast(first)
	first, namespace = cutLast(first)
	return first, namespace, name
}

func cutLast(path string) (before, last string) {
	i := strings.LastIndexByte(path, '/')
	return path[:max(i, 0)], path[i+1:]
}

func (k Key) ofPod() bool { return k.Kind == KindPort || k.Kind == KindSelection }

// Network returns the network of a group of rows; "" for a port.
func (k Key) Network() string {
	if k.ofPod() {
		return ""
	}
	network, _, _ := k.parts()
	return network
}

// NADKey returns the attachment of a port; "" for other groups.
func (k Key) NADKey() string {
	if !k.ofPod() {
		return ""
	}
	nadKey, _, _ := k.parts()
	return nadKey
}

// Namespace returns the namespace of a port's pod, of a policy or QoS, or of the pods of KindDeny.
func (k Key) Namespace() string {
	_, namespace, _ := k.parts()
	return namespace
}

// Pod returns the name of a port's pod; "" for other groups.
func (k Key) Pod() string {
	if !k.ofPod() {
		return ""
	}
	_, pod := cutLast(k.owner)
	return pod
}

// Name returns the name of a policy or QoS, or of the row of a set or of DHCP options. For
// KindDeny it is the direction, for KindLease the MAC address, for KindNodePort the node, and for KindAdoption the address.
func (k Key) Name() string {
	if k.ofPod() {
		return ""
	}
	_, _, name := k.parts()
	return name
}

// Network returns the key of a network's own rows.
func Network(name string) Key { return Key{KindNetwork, KindNetwork.String() + "/" + name} }

// Port returns the key of the port of a pod's attachment.
func Port(nadKey, namespace, pod string) Key { return newKey(KindPort, nadKey, namespace, pod) }

// Port returns the key of the port that Selection was given, or a port's key itself.
func (k Key) Port() Key {
	k.Kind = KindPort
	return k
}

// Selection returns the key of the policies and QoS that apply to a port. They can change while its rows don't.
func Selection(port Key) Key {
	port.Kind = KindSelection
	return port
}

// RemotePorts returns the key of the decision about the ports that a namespace's pods have on a NAD in other zones.
func RemotePorts(nad, namespace string) Key { return newKey(KindRemotePorts, nad, namespace, "") }

// RemoteNAD returns the NAD of a key that RemotePorts has made.
func (k Key) RemoteNAD() string {
	nad, _, _ := k.parts()
	return nad
}

// NodeAddresses returns the key of the list of the nodes' addresses on a network.
func NodeAddresses(network string) Key { return newKey(KindNodeAddresses, network) }

// NodeSubnets returns the key of the decision about the subnets of a layer3 network's nodes.
func NodeSubnets(network string) Key { return newKey(KindNodeSubnets, network) }

// NodePort returns the key of a node's port on a network.
func NodePort(network, node string) Key { return newKey(KindNodePort, network, node) }

// Transit returns the key of a network's transit switch.
func Transit(network string) Key { return newKey(KindTransit, network) }

// Deny returns the key of a namespace's default deny in one direction.
func Deny(network, namespace string, d policy.Direction) Key {
	return newKey(KindDeny, network, namespace, string(d))
}

// AddressSet returns the key of the address set with the name row.
func AddressSet(network, row string) Key { return newKey(KindSet, network, row) }

// Slots returns the key of the address sets and ACLs by which a network's open ports may use their own addresses. It is
// that of a set, so that after a rollback a version without slots removes them.
func Slots(network string) Key { return AddressSet(network, "openPortSlots") }

// IsSlots reports whether Slots has made the key.
func (k Key) IsSlots() bool { return k.Kind == KindSet && k == Slots(k.Network()) }

// DHCPOptions returns the key of the DHCP_Options with the ID row.
func DHCPOptions(network, row string) Key {
	return newKey(KindOptions, network, row)
}

// Lease returns the key of the stored lease of a MAC address, as a namespace's virtual machines use it.
func Lease(network, namespace, mac string) Key {
	return newKey(KindLease, network, namespace, mac)
}

// Adoption returns the key of the record of an adopted address.
func Adoption(network, addr string) Key { return newKey(KindAdoption, network, addr) }

// Policy returns the key of the rows of a policy or QoS on a network.
func Policy(o object.Ref, network string) Key {
	group := KindPolicy
	if o.Kind == object.KindQoS {
		group = KindQoS
	}
	return newKey(group, network, o.Namespace, o.Name)
}

// PolicyObject returns the object of a key that Policy or Compile has made.
func (k Key) PolicyObject() object.Ref {
	kind := object.KindPolicy
	if k.Kind == KindQoS || k.Kind == kindCompileQoS {
		kind = object.KindQoS
	}
	return object.Ref{Kind: kind, Namespace: k.Namespace(), Name: k.Name()}
}

// NADStatus returns the key of the decision which NADs are served.
func NADStatus() Key { return Key{Kind: kindNADs} }

// Compile returns the key of the decision which networks a policy or QoS applies to.
func Compile(o object.Ref) Key {
	kind := kindCompilePolicy
	if o.Kind == object.KindQoS {
		kind = kindCompileQoS
	}
	return newKey(kind, "", o.Namespace, o.Name)
}

// HasRows reports whether groups of this kind have rows in the database.
func (k Key) HasRows() bool {
	return k.Kind != kindNADs && !k.IsCompile() && k.Kind != KindSelection && k.Kind != KindRemotePorts && k.Kind != KindAdoption && k.Kind != KindNodeAddresses &&
		k.Kind != KindNodeSubnets
}

// IsCompile reports whether Compile has made the key.
func (k Key) IsCompile() bool { return k.Kind == kindCompilePolicy || k.Kind == kindCompileQoS }

// IsOfPolicy reports whether Policy or Compile has made the key.
func (k Key) IsOfPolicy() bool { return k.Kind == KindPolicy || k.Kind == KindQoS || k.IsCompile() }

// IsPort reports whether the group is a pod's port.
func (k Key) IsPort() bool { return k.Kind == KindPort }

// NAD returns the "namespace/name" of a port's NetworkAttachmentDefinition.
func (k Key) NAD() string { return podnet.NADName(k.NADKey()) }

// PodName returns the "namespace/name" of a port's pod.
func (k Key) PodName() string {
	if !k.ofPod() {
		return ""
	}
	_, namespace, pod := k.parts()
	return k.owner[len(k.owner)-len(namespace)-len("/")-len(pod):]
}

// PortName returns the name of a port's Logical_Switch_Port.
func (k Key) PortName() string { return podnet.PortName(k.parts()) }

// SharesPortName reports whether another port of the same pod has the same PortName.
func (k Key) SharesPortName(other Key) bool {
	return k != other && podnet.SamePrefix(k.owner, other.owner)
}

// Compare orders ports by pod, then by attachment.
func (k Key) Compare(other Key) int {
	return cmp.Or(strings.Compare(k.PodName(), other.PodName()), strings.Compare(k.NADKey(), other.NADKey()))
}

// Sorted returns keys in the order of their text. No result depends on the order in which groups are visited. But a start
// visits all ports several times, and is faster if it reads their memory in the order in which that was allocated.
func Sorted(keys map[Key]bool) []Key {
	sorted := slices.AppendSeq(make([]Key, 0, len(keys)), maps.Keys(keys))
	slices.SortFunc(sorted, func(a, b Key) int { return strings.Compare(a.owner, b.owner) })
	return sorted
}

// String returns the owner that the group's rows name in their external_ids.
func (k Key) String() string { return k.owner }

// Parse parses what String returns. It returns false for an owner that
// this version doesn't know.
func Parse(owner string) (Key, bool) {
	name, _, _ := strings.Cut(owner, "/")
	kind := Kind(max(0, slices.Index(kindNames[:], name)))
	k := Key{kind, owner}
	first, _, _ := k.parts()
	valid := false
	switch kind {
	case KindNetwork, KindTransit:
		valid = first != ""
	case KindPort:
		valid = ValidNADKey(first)
	case KindSet, KindOptions, KindPolicy, KindDeny, KindQoS, KindLease, KindNodePort:
		valid = first != "" && first[0] != '/'
	}
	if !valid {
		return Key{}, false
	}
	return k, true
}

// ValidNADKey reports whether s is namespace/name or namespace/name/n, n ≥ 1.
func ValidNADKey(s string) bool {
	namespace, rest, _ := strings.Cut(s, "/")
	name, number, numbered := strings.Cut(rest, "/")
	if namespace == "" || name == "" {
		return false
	}
	if !numbered {
		return true
	}
	n, err := strconv.Atoi(number)
	return err == nil && n > 0 && strconv.Itoa(n) == number
}
