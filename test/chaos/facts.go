// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Facts maps the name of everything that exists, like "node1: record of a lease: web:net1", to its content.
type Facts map[string]string

// Interface is an interface of a pod that has to exist.
type Interface struct {
	// Node is the node's name. Sandbox is the pod's network namespace, Name the interface's
	// name in it, and Host the name of the interface's end on the node.
	Node, Sandbox, Name, Host string
	// Entry names the interface's entry in the pod's annotation. Port is its logical port.
	Entry, Port string
	// Addr and Addr6 are the addresses that the DHCP server has leased to MAC, without a prefix length. A guest has
	// no Addr6.
	MAC, Addr, Addr6 string
	// Own is the address that follows from MAC and the network's IPv6 prefix, and LinkLocal the link-local one.
	// Both are empty on a network without IPv6.
	Own, LinkLocal string
	// Static means that Addr is a static or adopted address instead. Virtual are the virtual IPs, separated by spaces.
	Static  bool
	Virtual string
	// Shared are the addresses of the workload's other interfaces and stations, separated by spaces.
	Shared string
	// Guest means that a virtual machine's guest has the address.
	Guest bool
	// FurtherAddresses and FurtherSecurity are the words that an appliance's privileges add to the port's addresses and to
	// its port security.
	FurtherAddresses, FurtherSecurity string
}

// Parts of the names in Facts: each interface leaves something in each of these places.
const (
	Lease      = "DHCP server's lease of "
	Annotation = "annotation entry "
	Northbound = "northbound port "
	Security   = "security of northbound port "
	Southbound = "chassis of port "
	Attachment = ": record of an attachment: "
	LeaseKept  = ": record of a lease: "
	LeaseKept6 = ": record of a DHCPv6 lease: "
	Vswitch    = ": Open vSwitch interface of "
	Device     = ": device "
	Record     = "record of the adopted address "
	Rows       = "rows of table "
	Netns      = "addresses of "
)

// Expected returns all facts of a site that has exactly these interfaces.
func Expected(interfaces []Interface) Facts {
	f := Facts{}
	for _, i := range interfaces {
		key := i.Sandbox + ":" + i.Name
		addrs := Set(i.Addr, i.Addr6, i.Own)
		if !i.Static {
			f[Lease+i.Addr] = i.MAC
		}
		f[Annotation+i.Entry] = Set(i.MAC, addrs)
		f[Northbound+i.Port] = Set(i.MAC, addrs, i.FurtherAddresses)
		f[Security+i.Port] = Set(i.MAC, addrs, i.LinkLocal, i.Virtual, i.Shared, i.FurtherSecurity)
		if i.Guest && i.Static { // the guest may probe for its address
			f[Security+i.Port] = Set(f[Security+i.Port], "0.0.0.0")
		}
		f[Southbound+i.Port] = i.Node
		f[i.Node+Attachment+key] = ""
		f[i.Node+Vswitch+i.Port] = i.Host + " " + i.Addr
		f[i.Node+Device+i.Host] = ""
		if !i.Guest && !i.Static {
			f[i.Node+LeaseKept+key] = ""
		}
		if !i.Guest {
			f[Netns+key] = addrs
		}
		if !i.Guest && i.Own != "" {
			f[Lease+i.Addr6] = i.MAC
			f[i.Node+LeaseKept6+key] = ""
		}
	}
	return f
}

// AddPort adds a northbound port with its addresses and its port security.
func (f Facts) AddPort(name, addresses, security string) {
	f[Northbound+name], f[Security+name] = Set(addresses), Set(security)
}

// Set returns the words of some texts, sorted.
func Set(texts ...string) string {
	words := strings.Fields(strings.Join(texts, " "))
	slices.Sort(words)
	return strings.Join(words, " ")
}

// Differences describes each fact that is not as wanted, by name.
func Differences(want, got Facts) (all []string) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(got))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		wanted, expected := want[name]
		found, exists := got[name]
		switch {
		case !exists:
			all = append(all, fmt.Sprintf("%s is missing, it is to be %q", name, wanted))
		case !expected:
			all = append(all, fmt.Sprintf("%s is there, and is not to be: %q", name, found))
		case wanted != found:
			all = append(all, fmt.Sprintf("%s is %q, and is to be %q", name, found, wanted))
		}
	}
	return all
}
