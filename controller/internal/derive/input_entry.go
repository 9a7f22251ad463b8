// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// annotationEntry is what a pod's annotation says about one of its attachments.
type annotationEntry struct {
	key rowgroup.Key
	// isVM means that the pod runs a virtual machine.
	isVM bool
	// standby and heard are podnet.Migration.Standby and Arrived.
	standby, heard bool
	mac            string
	// addrs are the attachment's IP addresses, IPv4 first and without duplicates. Each has the prefix length of its
	// subnet. Adopted addresses are not among them: see input_addresses.go.
	addrs    []netip.Prefix
	gateways []netip.Addr
	// DHCPStatus is as in the annotation, but its ClientID is in lower case, and empty for the default.
	podnet.DHCPStatus
	// yieldedTo is the UID of the migration's target pod for which this port was disabled, or "" if there is none.
	yieldedTo string
	// vm is read through nic and claims. It is nil if both are empty, as they are for a plain pod.
	vm       *vmFields
	static   *podnet.Static
	adoption *podnet.Adoption
	// stations are the further DHCP clients that the node has listed, admitted or not: see input_stations.go.
	stations  []annotationEntry
	admission *podnet.Admission
	// term is podnet.Station.Term in the entry of a station, and otherwise 0.
	term int
	// record is the backup copy of the port's database row in the pod's annotation, whichever controller wrote it. It
	// is nil if there is none.
	record *portRecord
	// report holds the problems that any controller has written into the pod's annotation for this attachment.
	report entryproblem.Report
	// err is why this part of the pod's annotation can't be used; the other fields, except key, are unset then.
	err error
}

// vmFields are the large fields that only the entry of a VM has.
type vmFields struct {
	nic    podnet.NIC
	claims podnet.Claims
}

func (e annotationEntry) nic() podnet.NIC {
	if e.vm == nil {
		return podnet.NIC{}
	}
	return e.vm.nic
}

func (e annotationEntry) claims() podnet.Claims {
	if e.vm == nil {
		return podnet.Claims{}
	}
	return e.vm.claims
}

// maxEntryAddresses limits the IP addresses of an entry, since each is compared with the others. No node writes as many.
const maxEntryAddresses = 64

func parseEntry(annotation podnet.AnnotationKey, networks podnet.Networks, nadKey string) annotationEntry {
	e, _, err := networks.Entry(nadKey)
	if err == nil && e.IPAMMode != podnet.IPAMTypeDHCP {
		err = fmt.Errorf("annotation %s: entry %q: field ipam_mode: must be %q for a DHCP network, is %q",
			annotation, nadKey, podnet.IPAMTypeDHCP, e.IPAMMode)
	}
	if err == nil && len(e.Addrs) > maxEntryAddresses {
		err = fmt.Errorf("annotation %s: entry %q: field ip_addresses: has %d addresses, but the limit is %d", annotation, nadKey, len(e.Addrs), maxEntryAddresses)
	}
	if err != nil {
		return annotationEntry{err: err}
	}
	out := annotationEntry{mac: e.MAC.String(), gateways: e.Gateways, DHCPStatus: e.DHCP, static: e.Static}
	if e.NIC != (podnet.NIC{}) || !e.Claims.IsZero() {
		out.vm = &vmFields{e.NIC, e.Claims}
	}
	for _, prefix := range e.Addrs {
		if !slices.ContainsFunc(out.addrs, func(p netip.Prefix) bool { return p.Addr() == prefix.Addr() }) {
			out.addrs = append(out.addrs, prefix)
		}
	}
	slices.SortStableFunc(out.addrs, func(a, b netip.Prefix) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	out.adoption = e.Adoption
	if e.Migration != nil {
		out.yieldedTo = string(e.Migration.YieldedTo)
		out.standby = e.Migration.Standby
		out.heard = e.Migration.Arrived
	}
	out.setClientID(out.ClientID)
	out.stations, out.admission = stationEntries(e), e.Admission
	return out
}

// setClientID sets ClientID to an identifier in hexadecimal, or to "" if that is the default.
func (e *annotationEntry) setClientID(id string) {
	id = strings.ToLower(id)
	e.ClientID = ""
	if id != e.clientID() {
		e.ClientID = id
	}
}

// clientID returns the DHCP client identifier in hexadecimal. The default is the hardware type of
// Ethernet and the MAC address (RFC 2132, 9.14).
func (e annotationEntry) clientID() string {
	return cmp.Or(e.ClientID, "01"+strings.ReplaceAll(e.mac, ":", ""))
}

// ipv4Prefix returns the IPv4 address with the prefix length of its subnet; the zero Prefix for none.
func (e annotationEntry) ipv4Prefix() netip.Prefix {
	if i := slices.IndexFunc(e.addrs, func(p netip.Prefix) bool { return p.Addr().Is4() }); i >= 0 {
		return e.addrs[i]
	}
	return netip.Prefix{}
}

// adoptedGrants returns the addresses that the entry's guest has adopted.
func (e annotationEntry) adoptedGrants() []podnet.AdoptedAddress {
	if e.adoption == nil {
		return nil
	}
	return e.adoption.Granted
}

func (e annotationEntry) hasAdoptedIPv4() bool {
	return slices.ContainsFunc(e.adoptedGrants(), func(granted podnet.AdoptedAddress) bool { return granted.Addr.Addr().Is4() })
}

// mayAdopt reports whether the entry's guest has adopted an address or may adopt one.
func (e annotationEntry) mayAdopt() bool {
	return e.adoption != nil && len(e.adoption.Ranges)+len(e.adoption.Granted) > 0
}

// leasesIPv4 reports whether the attachment gets an IPv4 address by DHCP.
func (e annotationEntry) leasesIPv4() bool {
	return !e.IPv6Only && !e.StaticOnly && !e.static.IPv4().IsValid()
}

// lastLeasedAddr returns the IPv4 address that the attachment's DHCP client has leased, or else its previous one. It
// returns the zero Addr if there is neither.
func (e annotationEntry) lastLeasedAddr() netip.Addr {
	if !e.leasesIPv4() {
		return netip.Addr{}
	}
	if p := e.ipv4Prefix(); p.IsValid() {
		return p.Addr()
	}
	return e.Former
}

// sameLease reports whether two attachments have the same addresses, the same lease and the same stations.
func (e annotationEntry) sameLease(other annotationEntry) bool {
	return slices.Equal(e.addrs, other.addrs) && slices.Equal(e.gateways, other.gateways) && e.Server == other.Server &&
		e.clientID() == other.clientID() && e.State == other.State && e.Expires.Equal(other.Expires) && e.Answer.Equal(other.Answer) &&
		slices.EqualFunc(e.stations, other.stations, func(a, b annotationEntry) bool { return a.mac == b.mac && a.term == b.term && a.sameLease(b) })
}

// hadLease reports whether the attachment has or had a lease, which proves that its port has existed. Any tenant can
// request any MAC address or client identifier, so an Observer, which sees no database rows, lets a pod without a VM
// and without an address compete for one only if this is true.
func (e annotationEntry) hadLease() bool {
	return e.State == podnet.StateBound || e.State == podnet.StateLost
}

// leaseOutlastsPod reports whether a guest's address comes from a lease that the pod's DEL won't release. chooses means
// that guests may choose their own address. Such an address has no expiry time, and so looks like an infinite lease.
func (e annotationEntry) leaseOutlastsPod(chooses bool) bool {
	if !e.leasesIPv4() {
		return false // a static address has to be granted again at each start
	}
	if e.Answer != nil {
		return e.Release == podnet.ReleaseNever
	}
	return !e.Expires.IsZero() || e.State == podnet.StateBound && !chooses
}
