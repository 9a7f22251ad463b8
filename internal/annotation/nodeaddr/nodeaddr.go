// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package nodeaddr describes the MAC and IP addresses of a node, which no workload may use.
//
// Each node daemon publishes the interfaces of its node in an annotation of the Node, which reaches the controllers of
// all zones. For a node without our daemon, [Of] falls back on what OVN-Kubernetes and the kubelet say about it.
package nodeaddr

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

const (
	// Annotation holds a node's interfaces as a JSON list.
	Annotation = "ovn-dhcp-ipam/node-addresses"
	// ProtectAnnotation is set to "false" by an administrator to let workloads have a node's addresses, as is necessary
	// for a node that is itself a VM on one of the cluster's networks.
	ProtectAnnotation = "ovn-dhcp-ipam/protect-addresses"
)

// Interface is a network interface of a node. It is stored data: new fields must be optional.
type Interface struct {
	// MAC is empty if it is unknown.
	MAC string         `json:"mac,omitempty"`
	IPs []netip.Prefix `json:"ips,omitempty"`
	// VLAN is the tag with which the interface's frames leave the node, or 0 if they have none.
	VLAN int `json:"vlan,omitempty"`
	// PhysicalNetworks are the names that ovn-bridge-mappings has for the interface's bridge, if it is on one.
	PhysicalNetworks []string `json:"physicalNetworks,omitempty"`

	// mayHaveAliases means that the bridge may have more names than PhysicalNetworks lists.
	mayHaveAliases bool
}

// Presence says how certain it is that an interface is in a broadcast domain. A greater value is more certain.
type Presence int

const (
	// Absent means that the interface is on another VLAN of the same physical network.
	Absent Presence = iota
	// Possible means that only the site's switches could join the two, which a node can't see.
	Possible
	// Likely means that the VLAN is the same, and that the interface's physical network is unknown.
	Likely
	// Certain means that the physical network and the VLAN are the same.
	Certain
)

// PresenceOn returns how certain it is that the interface is on a VLAN of a physical network.
func (i Interface) PresenceOn(physicalNetwork string, vlan int) Presence {
	sameBridge := slices.Contains(i.PhysicalNetworks, physicalNetwork)
	switch {
	case sameBridge && i.VLAN == vlan:
		return Certain
	case sameBridge:
		return Absent
	case i.VLAN == vlan && (len(i.PhysicalNetworks) == 0 || i.mayHaveAliases):
		return Likely
	}
	return Possible
}

// Has reports whether the interface has an IP address.
func (i Interface) Has(a netip.Addr) bool {
	return slices.ContainsFunc(i.IPs, func(p netip.Prefix) bool { return p.Addr() == a })
}

// Format returns the value of Annotation.
func Format(interfaces []Interface) string {
	if len(interfaces) == 0 {
		return "[]"
	}
	text, _ := json.Marshal(interfaces) // strings, numbers and prefixes can always be encoded
	return string(text)
}

// parse reads the value of Annotation, which may be empty.
func parse(text string) (interfaces []Interface, err error) {
	if err := decode(Annotation, text, &interfaces); err != nil {
		return nil, err
	}
	for n, i := range interfaces {
		if i.MAC == "" {
			continue
		}
		mac, err := net.ParseMAC(i.MAC)
		if err != nil {
			return nil, fmt.Errorf("annotation %s: [%d].mac: %w", Annotation, n, err)
		}
		interfaces[n].MAC = mac.String()
	}
	return interfaces, nil
}

// decode reads the JSON value of an annotation. It does nothing if the value is empty.
func decode(annotation, text string, into any) error {
	if text == "" {
		return nil
	}
	if err := limit.CheckJSON("annotation "+annotation, text, limit.NodeValues); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), into); err != nil {
		return fmt.Errorf("annotation %s: %w", annotation, err)
	}
	return nil
}
