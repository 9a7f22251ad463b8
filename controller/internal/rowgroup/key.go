// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rowgroup

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Kinds of groups.
const (
	// KindNetwork is a network's switch, and everything else that belongs
	// to the network as a whole.
	KindNetwork = "network"
	// KindPort is the port of one attachment of a pod.
	KindPort = "port"
	// KindPolicy is a policy on a network: the port group of its pods, and its ACLs.
	KindPolicy = "policy"
	// KindDeny is the default deny for a namespace on a network in one direction: the port group
	// of the pods that policies isolate, and the ACLs that isolate them.
	KindDeny = "deny"
	// KindSet is an address set of a network.
	KindSet = "set"
	// KindOptions is a row of DHCP_Options, with which OVN answers guests of a network.
	KindOptions = "dhcp"
	// KindQoS is a QoS on a network.
	KindQoS = "qos"
	// KindLease is the stored lease of a virtual machine's MAC address on a network.
	KindLease = "lease"

	// These groups have no rows, but others are derived from them: the status of all NADs, the
	// networks that a policy or QoS applies to, and the policies and QoS that apply to a port.
	kindNADs          = "nads"
	kindCompilePolicy = "compile-policy"
	kindCompileQoS    = "compile-qos"
	KindSelection     = "selection"
)

// Key names a group of rows.
type Key struct {
	Kind    string
	Network string // for all groups of rows but ports

	NADKey, Pod string // for ports
	// Namespace is the namespace of a port's pod, of a policy or QoS, or of the pods of KindDeny.
	Namespace string
	// Name is the name of a policy or QoS, or of the row of a set or of DHCP options. For
	// KindDeny it is the direction, and for KindLease the MAC address.
	Name string
}

// Network returns the key of a network's own rows.
func Network(name string) Key { return Key{Kind: KindNetwork, Network: name} }

// Port returns the key of the port of a pod's attachment.
func Port(nadKey, namespace, pod string) Key {
	return Key{Kind: KindPort, NADKey: nadKey, Namespace: namespace, Pod: pod}
}

// Selection returns the key of the policies and QoS that apply to a port. They can change while its rows don't.
func Selection(port Key) Key {
	port.Kind = KindSelection
	return port
}

// Deny returns the key of a namespace's default deny in one direction.
func Deny(network, namespace string, d policy.Direction) Key {
	return Key{Kind: KindDeny, Network: network, Namespace: namespace, Name: string(d)}
}

// AddressSet returns the key of the address set with the name row.
func AddressSet(network, row string) Key { return Key{Kind: KindSet, Network: network, Name: row} }

// Slots returns the key of the address sets and ACLs by which a network's open ports may use their own addresses. It is
// that of a set, so that after a rollback a version without slots removes them.
func Slots(network string) Key { return AddressSet(network, "openPortSlots") }

// IsSlots reports whether Slots has made the key.
func (k Key) IsSlots() bool { return k == Slots(k.Network) }

// DHCPOptions returns the key of the DHCP_Options with the ID row.
func DHCPOptions(network, row string) Key {
	return Key{Kind: KindOptions, Network: network, Name: row}
}

// Lease returns the key of the stored lease of a MAC address, as a namespace's virtual machines use it.
func Lease(network, namespace, mac string) Key {
	return Key{Kind: KindLease, Network: network, Namespace: namespace, Name: mac}
}

// Policy returns the key of the rows of a policy or QoS on a network.
func Policy(o object.Ref, network string) Key {
	group := KindPolicy
	if o.Kind == object.KindQoS {
		group = KindQoS
	}
	return Key{Kind: group, Network: network, Namespace: o.Namespace, Name: o.Name}
}

// PolicyObject returns the object of a key that Policy or Compile has made.
func (k Key) PolicyObject() object.Ref {
	kind := object.KindPolicy
	if k.Kind == KindQoS || k.Kind == kindCompileQoS {
		kind = object.KindQoS
	}
	return object.Ref{Kind: kind, Namespace: k.Namespace, Name: k.Name}
}

// NADStatus returns the key of the decision which NADs are served.
func NADStatus() Key { return Key{Kind: kindNADs} }

// Compile returns the key of the decision which networks a policy or QoS applies to.
func Compile(o object.Ref) Key {
	k := Key{Kind: kindCompilePolicy, Namespace: o.Namespace, Name: o.Name}
	if o.Kind == object.KindQoS {
		k.Kind = kindCompileQoS
	}
	return k
}

// HasRows reports whether groups of this kind have rows in the database.
func (k Key) HasRows() bool {
	return k.Kind != kindNADs && !k.IsCompile() && k.Kind != KindSelection
}

// IsCompile reports whether Compile has made the key.
func (k Key) IsCompile() bool { return k.Kind == kindCompilePolicy || k.Kind == kindCompileQoS }

// IsPort reports whether the group is a pod's port.
func (k Key) IsPort() bool { return k.Kind == KindPort }

// NAD returns the "namespace/name" of a port's NetworkAttachmentDefinition.
func (k Key) NAD() string { return podnet.NADName(k.NADKey) }

// PodName returns the "namespace/name" of a port's pod.
func (k Key) PodName() string { return k.Namespace + "/" + k.Pod }

// PortName returns the name of a port's Logical_Switch_Port.
func (k Key) PortName() string { return podnet.PortName(k.NADKey, k.Namespace, k.Pod) }

// Compare orders ports by pod, then by attachment.
func (k Key) Compare(other Key) int {
	return cmp.Or(strings.Compare(k.PodName(), other.PodName()), strings.Compare(k.NADKey, other.NADKey))
}

// String returns the owner that the group's rows name in their external_ids.
func (k Key) String() string {
	owner := k.Kind + "/" + k.Network
	switch k.Kind {
	case KindPort:
		return KindPort + "/" + k.NADKey + "/" + k.PodName()
	case KindSet, KindOptions:
		return owner + "/" + k.Name
	case KindPolicy, KindDeny, KindQoS, KindLease:
		return owner + "/" + k.Namespace + "/" + k.Name
	}
	return owner
}

// Parse parses what String returns. It returns false for an owner that
// this version doesn't know.
func Parse(owner string) (Key, bool) {
	group, rest, _ := strings.Cut(owner, "/")
	parts := strings.Split(rest, "/")
	n := len(parts)
	switch {
	case group == KindNetwork && rest != "":
		return Network(rest), true
	case group == KindPort && n > 2 && ValidNADKey(strings.Join(parts[:n-2], "/")):
		return Port(strings.Join(parts[:n-2], "/"), parts[n-2], parts[n-1]), true
	case (group == KindSet || group == KindOptions) && n > 1 && parts[0] != "":
		return Key{Kind: group, Network: strings.Join(parts[:n-1], "/"), Name: parts[n-1]}, true
	case (group == KindPolicy || group == KindDeny || group == KindQoS || group == KindLease) && n > 2 && parts[0] != "":
		return Key{Kind: group, Network: strings.Join(parts[:n-2], "/"), Namespace: parts[n-2], Name: parts[n-1]}, true
	}
	return Key{}, false
}

// ValidNADKey reports whether s is namespace/name or namespace/name/n, n ≥ 1.
func ValidNADKey(s string) bool {
	parts := strings.Split(s, "/")
	if len(parts) < 2 || len(parts) > 3 || parts[0] == "" || parts[1] == "" {
		return false
	}
	if len(parts) == 2 {
		return true
	}
	n, err := strconv.Atoi(parts[2])
	return err == nil && n > 0 && strconv.Itoa(n) == parts[2]
}
