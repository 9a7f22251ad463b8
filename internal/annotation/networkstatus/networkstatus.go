// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package networkstatus updates the addresses in Multus' annotation network-status, a JSON list with one element for
// each interface of a pod.
//
// Multus writes the annotation once, after the ADDs of all networks. Its dynamic networks controller rewrites the whole
// list at each hot-plug, from a copy that can be stale. Both take the list's elements for the interfaces that exist,
// and so does KubeVirt, which also reads their MAC addresses and devices. So this package never adds or removes an
// element, and changes only the field ips. That field lists no virtual IPs, and the status of a
// VirtualMachineInstance is not updated.
package networkstatus

import (
	"encoding/json"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
)

// Annotation is the annotation's key. The pod's owner can write it.
const Annotation = "k8s.v1.cni.cncf.io/network-status"

// Interface is an interface of a pod, with the addresses that it has now.
type Interface struct {
	Name  string
	MAC   net.HardwareAddr
	Addrs []netip.Prefix
}

// element holds the fields of a list element that this package reads.
type element struct {
	Interface string   `json:"interface"`
	MAC       string   `json:"mac"`
	IPs       []string `json:"ips"`

	index int // in the list
}

// List is a parsed value of the annotation.
type List struct {
	raw []json.RawMessage
	// readable holds the elements that can be read, by their interface.
	readable map[string][]element
}

// Parse reads a value of the annotation. One that is no list has no elements.
func Parse(value string) (l List) {
	if json.Unmarshal([]byte(value), &l.raw) != nil {
		return List{}
	}
	l.readable = map[string][]element{}
	for i, raw := range l.raw {
		e := element{index: i}
		if json.Unmarshal(raw, &e) == nil {
			l.readable[e.Interface] = append(l.readable[e.Interface], e)
		}
	}
	return l
}

// IsStale reports whether Update would change the list.
func (l List) IsStale(iface Interface) bool {
	_, isStale := l.findStale(iface)
	return isStale
}

// findStale returns the index of an interface's element, and whether that has other addresses.
func (l List) findStale(iface Interface) (index int, isStale bool) {
	for _, e := range l.readable[iface.Name] {
		if e.describes(iface) {
			return e.index, !slices.Equal(slices.Sorted(slices.Values(e.IPs)), slices.Sorted(slices.Values(iface.ips())))
		}
	}
	return 0, false
}

// Update returns a value of the annotation in which the element of an interface lists its addresses, except for
// link-local ones. All other elements and fields keep their content and order. It returns value itself if the element
// is current, is missing, or can't be read.
func Update(value string, iface Interface) string {
	l := Parse(value)
	i, isStale := l.findStale(iface)
	if !isStale {
		return value
	}
	l.raw[i] = withIPs(l.raw[i], iface.ips())
	return encodeList(l.raw)
}

// describes reports whether the element is that of an interface. An element with another MAC address is left from a
// previous interface of that name.
func (e element) describes(iface Interface) bool {
	return e.Interface == iface.Name && (e.MAC == "" || strings.EqualFold(e.MAC, iface.MAC.String()))
}

// ips returns the value for the field ips. Tools would try to connect to a link-local address, so it has none.
func (iface Interface) ips() []string {
	var ips []string
	for _, p := range iface.Addrs {
		if p.Addr().Is4() || !p.Addr().IsLinkLocalUnicast() {
			ips = append(ips, p.Addr().String())
		}
	}
	return ips
}

// withIPs returns an element with the field ips as Multus writes it: after the field interface unless it has
// a place already, and omitted if it is empty.
func withIPs(raw json.RawMessage, ips []string) json.RawMessage {
	hasKey := func(key string) func(jsonobject.Member) bool {
		return func(m jsonobject.Member) bool { return strings.EqualFold(m.Key, key) } // as encoding/json compares keys
	}
	object := jsonobject.Parse(raw).Object
	place := slices.IndexFunc(object, hasKey("ips"))
	if place < 0 {
		place = slices.IndexFunc(object, hasKey("interface")) + 1
	}
	object = slices.DeleteFunc(object, hasKey("ips"))
	if len(ips) > 0 {
		list, _ := json.Marshal(ips) // strings can't fail to marshal
		object = slices.Insert(object, place, jsonobject.Member{Key: "ips", Value: jsonobject.Value{Text: list}})
	}
	return object.Encode()
}

// encodeList joins elements as Multus does. json.Marshal would reformat them.
func encodeList(elements []json.RawMessage) string {
	var texts []string
	for _, e := range elements {
		texts = append(texts, string(e))
	}
	return "[" + strings.Join(texts, ",") + "]"
}
