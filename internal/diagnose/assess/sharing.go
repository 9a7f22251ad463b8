// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// workloadAddresses returns the addresses that the pod lists for all its NICs and stations on the attachment's NAD.
func (a *attachment) workloadAddresses() portaddr.List {
	isVM := podnet.VMName(a.Subject) != ""
	list := portaddr.OfPort(a.entry, isVM)
	networks, _ := podnet.AnnotationKeyOf(a.Subject).Networks(a.Subject) // a.entry was read from them
	for _, key := range networks.Keys() {
		if e, _, err := networks.Entry(key); err == nil && portaddr.AreSiblings(a.NADKey, key) {
			list = append(list, portaddr.OfPort(e, isVM)...)
		}
	}
	return list
}

// cutSharedAddresses removes from each element of port security the addresses of the workload's other MAC addresses, and
// returns each of them once. With all stations there would be a thousand.
func (a *attachment) cutSharedAddresses(security []string) (short, shared []string) {
	all := a.workloadAddresses()
	for _, element := range security {
		mac, _, _ := strings.Cut(element, " ")
		own := all.OfMAC(mac)
		if len(own) == 0 { // a virtual MAC address has the NIC's addresses
			own = a.addresses()
		}
		ofOthers := podnet.Texts(all.SharedWith(own).Addrs())
		var kept []string
		for word := range strings.FieldsSeq(element) {
			first, _, _ := strings.Cut(word, "/") // a range of virtual IPs is written as prefixes
			switch {
			case !slices.Contains(ofOthers, first):
				kept = append(kept, word)
			case !slices.Contains(shared, word):
				shared = append(shared, word)
			}
		}
		short = append(short, strings.Join(kept, " "))
	}
	return short, shared
}

// describeSecurity returns a port's port security in a form that is short enough for a finding.
func (a *attachment) describeSecurity(port *evidence.Port) string {
	short, shared := a.cutSharedAddresses(a.withoutRoutedPrefixes(port.PortSecurity))
	if len(shared) == 0 {
		return fmt.Sprintf("%q", short)
	}
	return fmt.Sprintf("%q and the workload's shared addresses %v", short, shared)
}
