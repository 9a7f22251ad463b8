// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Entry is what a pod's annotation says about one of its attachments.
type Entry struct {
	Key rowgroup.Key
	// IsVM means that the pod runs a virtual machine.
	IsVM bool
	// IsUnplugged means that the node has reported that the guest no longer has this NIC.
	IsUnplugged bool
	// IsSiteUnreachable means that the node has reported that the attachment doesn't reach the site.
	IsSiteUnreachable bool
	// HasWrongVMLabels means that the entry's vmlabels.Record is not the one in Pod.VMLabels.
	HasWrongVMLabels bool
	// Standby and Heard are podnet.Migration.Standby and Arrived.
	Standby, Heard bool
	MAC            string
	// Addrs are the attachment's IP addresses, IPv4 first and without duplicates. Each has the prefix length of its
	// subnet. Adopted addresses are not among them: see ClientAddresses.
	Addrs    []netip.Prefix
	Gateways []netip.Addr
	// DHCPStatus is as in the annotation, but its ClientID is in lower case, and empty for the default.
	podnet.DHCPStatus
	// YieldedTo is the UID of the migration's target pod for which this port was disabled, or "" if there is none.
	YieldedTo string
	// vm is read through NIC and Claims. It is nil if both are empty, as they are for a plain pod.
	vm       *vmFields
	Static   *podnet.Static
	Adoption *podnet.Adoption
	// Stations are the further DHCP clients that the node has listed, admitted or not: see Clients.
	Stations  []Entry
	Admission *podnet.Admission
	// Term is podnet.Station.Term in the entry of a station, and otherwise 0.
	Term int
	// Record is the backup copy of the port's database row in the pod's annotation, whichever controller wrote it. It
	// is nil if there is none.
	Record *nbrows.PortRecord
	// Leases is nil unless a zone's controller has listed the leased addresses in the row of a guest's port.
	Leases *nbrows.PortLeases
	// Uplink is nil unless the network's uplink has been edited while the port existed.
	Uplink *uplink.Settings
	// NodeSubnet is nil unless the entry has nodesubnet.Field.
	NodeSubnet *netip.Prefix
	// Report holds the problems that any controller has written into the pod's annotation for this attachment.
	Report entryproblem.Report
	// Audit is the zero value unless the port is in audit mode, or is entering or leaving it.
	Audit audit.State
	// SurveyRequest and SurveyRelay are the fields of package sitesurvey.
	SurveyRequest, SurveyRelay sitesurvey.ID
	// Err is why this part of the pod's annotation can't be used; the other fields, except Key, are unset then.
	Err error
}

// vmFields are the large fields that only the entry of a VM has.
type vmFields struct {
	nic    podnet.NIC
	claims podnet.Claims
}

// NIC returns the VM's interface, or the zero value if the entry names none.
func (e Entry) NIC() podnet.NIC {
	if e.vm == nil {
		return podnet.NIC{}
	}
	return e.vm.nic
}

// Claims returns what the node has written about the addresses that the guest wants to adopt.
func (e Entry) Claims() podnet.Claims {
	if e.vm == nil {
		return podnet.Claims{}
	}
	return e.vm.claims
}

// maxEntryAddresses limits the IP addresses of an entry, since each is compared with the others. No node writes as many.
const maxEntryAddresses = 64

func parseEntry(annotation podnet.AnnotationKey, networks podnet.Networks, nadKey string) Entry {
	e, _, err := networks.Entry(nadKey)
	if err == nil && e.IPAMMode != podnet.IPAMTypeDHCP {
		err = fmt.Errorf("annotation %s: entry %q: field ipam_mode: must be %q for a DHCP network, is %q",
			annotation, nadKey, podnet.IPAMTypeDHCP, e.IPAMMode)
	}
	if err == nil && len(e.Addrs) > maxEntryAddresses {
		err = fmt.Errorf("annotation %s: entry %q: field ip_addresses: has %d addresses, but the limit is %d", annotation, nadKey, len(e.Addrs), maxEntryAddresses)
	}
	if err != nil {
		return Entry{Err: err}
	}
	out := Entry{MAC: e.MAC.String(), Gateways: e.Gateways, DHCPStatus: e.DHCP, Static: e.Static}
	if e.NIC != (podnet.NIC{}) || !e.Claims.IsZero() {
		out.vm = &vmFields{e.NIC, e.Claims}
	}
	for _, prefix := range e.Addrs {
		if !slices.ContainsFunc(out.Addrs, func(p netip.Prefix) bool { return p.Addr() == prefix.Addr() }) {
			out.Addrs = append(out.Addrs, prefix)
		}
	}
	slices.SortStableFunc(out.Addrs, func(a, b netip.Prefix) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	out.Adoption = e.Adoption
	if e.Migration != nil {
		out.YieldedTo = string(e.Migration.YieldedTo)
		out.Standby = e.Migration.Standby
		out.Heard = e.Migration.Arrived
	}
	out.setClientID(out.ClientID)
	out.Stations, out.Admission = stationEntries(e), e.Admission
	return out
}

// setClientID sets ClientID to an identifier in hexadecimal, or to "" if that is the default.
func (e *Entry) setClientID(id string) {
	id = strings.ToLower(id)
	e.ClientID = ""
	if id != e.EffectiveClientID() {
		e.ClientID = id
	}
}

// EffectiveClientID returns the DHCP client identifier in hexadecimal. The default is the hardware type of
// Ethernet and the MAC address (RFC 2132, 9.14).
func (e Entry) EffectiveClientID() string {
	return cmp.Or(e.ClientID, "01"+strings.ReplaceAll(e.MAC, ":", ""))
}

// IPv4Prefix returns the IPv4 address with the prefix length of its subnet; the zero Prefix for none.
func (e Entry) IPv4Prefix() netip.Prefix {
	if i := slices.IndexFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr().Is4() }); i >= 0 {
		return e.Addrs[i]
	}
	return netip.Prefix{}
}

// leaseOn returns what the entry of a pod on a node says about the subnet there. A rejected address says nothing.
func (e Entry) leaseOn(node string) nodesubnet.Lease {
	isRejected := func(p entryproblem.Problem) bool { return p.Reason == podevent.AddressRefused }
	if !e.IPv4Prefix().IsValid() || slices.ContainsFunc(e.Report.Problems, isRejected) {
		return nodesubnet.Lease{Node: node}
	}
	var gateway netip.Addr
	if i := slices.IndexFunc(e.Gateways, netip.Addr.Is4); i >= 0 {
		gateway = e.Gateways[i]
	}
	return nodesubnet.LeaseOf(node, e.IPv4Prefix(), gateway)
}

// AdoptedGrants returns the addresses that the entry's guest has adopted.
func (e Entry) AdoptedGrants() []podnet.AdoptedAddress {
	if e.Adoption == nil {
		return nil
	}
	return e.Adoption.Granted
}

// HasAdoptedIPv4 reports whether the entry's guest has adopted an IPv4 address.
func (e Entry) HasAdoptedIPv4() bool {
	return slices.ContainsFunc(e.AdoptedGrants(), func(granted podnet.AdoptedAddress) bool { return granted.Addr.Addr().Is4() })
}

// MayAdopt reports whether the entry's guest has adopted an address or may adopt one.
func (e Entry) MayAdopt() bool {
	return e.Adoption != nil && len(e.Adoption.Ranges)+len(e.Adoption.Granted) > 0
}

// LeasesIPv4 reports whether the attachment gets an IPv4 address by DHCP.
func (e Entry) LeasesIPv4() bool {
	return !e.IPv6Only && !e.StaticOnly && !e.Static.IPv4().IsValid()
}

// LastLeasedAddr returns the IPv4 address that the attachment's DHCP client has leased, or else its previous one. It
// returns the zero Addr if there is neither.
func (e Entry) LastLeasedAddr() netip.Addr {
	if !e.LeasesIPv4() {
		return netip.Addr{}
	}
	if p := e.IPv4Prefix(); p.IsValid() {
		return p.Addr()
	}
	return e.Former
}

// SameLease reports whether two attachments have the same addresses, the same lease and the same stations.
func (e Entry) SameLease(other Entry) bool {
	return slices.Equal(e.Addrs, other.Addrs) && slices.Equal(e.Gateways, other.Gateways) && e.Server == other.Server &&
		e.EffectiveClientID() == other.EffectiveClientID() && e.State == other.State && e.Expires.Equal(other.Expires) && e.Answer.Equal(other.Answer) &&
		e.Renewal == other.Renewal && slices.EqualFunc(e.Stations, other.Stations, func(a, b Entry) bool { return a.MAC == b.MAC && a.Term == b.Term && a.SameLease(b) })
}

// HadLease reports whether the attachment has or had a lease, which proves that its port has existed. Any tenant can
// request any MAC address or client identifier, so an Observer, which sees no database rows, lets a pod without a VM
// and without an address compete for one only if this is true.
func (e Entry) HadLease() bool {
	return e.State == podnet.StateBound || e.State == podnet.StateLost
}

// LeaseOutlastsPod reports whether a guest's address comes from a lease that the pod's DEL won't release. chooses means
// that guests may choose their own address. Such an address has no expiry time, and so looks like an infinite lease.
func (e Entry) LeaseOutlastsPod(chooses bool) bool {
	if !e.LeasesIPv4() {
		return false // a static address has to be granted again at each start
	}
	if e.Provisional && e.State == podnet.StateOpen || e.Renewal.Released {
		return false
	}
	if e.Answer != nil {
		return e.Release == podnet.ReleaseNever
	}
	return !e.Expires.IsZero() || e.State == podnet.StateBound && !chooses
}

// ClientAddresses returns the addresses of the entry's own MAC address.
func (e Entry) ClientAddresses() portaddr.List { return e.client().List() }

func (e Entry) client() portaddr.Client {
	return portaddr.Client{
		MAC:           e.MAC,
		State:         e.State,
		GuestSetsIPv4: e.GuestSetsIPv4(),
		Addrs:         e.Addrs,
		Static:        e.Static,
		Adoption:      e.Adoption,
		Claims:        e.Claims(),
	}
}

// GuestSetsIPv4 applies portaddr.GuestSetsIPv4 to the entry.
func (e Entry) GuestSetsIPv4() bool { return portaddr.GuestSetsIPv4(e.IsVM, e.DHCPStatus) }

// HasUnconfirmedGuestAddress reports whether it is not yet confirmed which IPv4 address a guest uses, so that its port is open.
func (e Entry) HasUnconfirmedGuestAddress() bool {
	return e.GuestSetsIPv4() && e.State != podnet.StateBound
}

// HasUnusedGuestLease reports whether a guest has yet to take its leased address, or has left it.
func (e Entry) HasUnusedGuestLease() bool {
	own := podnet.Entry{Addrs: e.Addrs, DHCP: e.DHCPStatus}
	hasOnlyAdopted := e.State == podnet.StateBound && !own.Leased().IsValid()
	return e.IsUnplugged || e.GuestSetsIPv4() && !hasOnlyAdopted && (e.State == "" || !standing.IsInUse(own))
}

// AwaitsGuest reports whether only the ADD has had the entry's lease so far.
func (e Entry) AwaitsGuest() bool {
	return !e.IsUnplugged && standing.OfEntry(time.Time{}, podnet.Entry{Addrs: e.Addrs, DHCP: e.DHCPStatus}) == standing.Unconfirmed
}

// PortAddresses returns the entry's addresses, followed by those of its stations.
func (e Entry) PortAddresses() portaddr.List {
	list := e.ClientAddresses()
	for _, station := range e.Stations {
		list = append(list, station.ClientAddresses()...)
	}
	return list
}

// PortAddressesOf returns what PortAddresses has for one IP address.
func (e Entry) PortAddressesOf(a netip.Addr) portaddr.List {
	list := e.client().ListOf(a)
	for _, station := range e.Stations {
		list = append(list, station.client().ListOf(a)...)
	}
	return list
}

// HasAddr reports whether an address is one of the attachment's own: leased, static or adopted.
func (e Entry) HasAddr(a netip.Addr) bool {
	return slices.ContainsFunc(e.client().ListOf(a), portaddr.Address.IsOwn)
}

// UsesAddr reports whether an address is one of the attachment's own, or a virtual IP that the controller allows it.
func (e Entry) UsesAddr(a netip.Addr) bool {
	return slices.ContainsFunc(e.client().ListOf(a), portaddr.Address.IsUsed)
}

// GrantedAddrs returns the static addresses, virtual IPs and adopted addresses that the controller has granted.
func (e Entry) GrantedAddrs() []netip.Addr {
	return e.ClientAddresses().Where(portaddr.Address.HasGrant).Addrs()
}

// AwaitsStaticGrant reports whether an ADD has requested an address as a static address or virtual IP, and has no answer yet.
func AwaitsStaticGrant(a portaddr.Address) bool {
	return a.Phase == portaddr.Requested && a.Source != portaddr.Adopted
}

// IsClaimed reports whether an address takes part in the arbitration between ports.
func IsClaimed(a portaddr.Address) bool { return a.IsUsed() || a.HasGrant() }

// SharesVirtualIP reports whether two attachments may share an address: both request it as a virtual IP, and their pods
// are in the same namespace.
func (e Entry) SharesVirtualIP(other Entry, a netip.Addr) bool {
	return e.Static.RequestsVirtualIP(a) && other.Static.RequestsVirtualIP(a) && e.Key.Namespace() == other.Key.Namespace()
}

// AddressesSharedWith returns the addresses that the pod lists for its other MAC addresses on an entry's NAD.
func (p *Pod) AddressesSharedWith(e Entry) portaddr.List {
	list := e.PortAddresses()
	for _, sibling := range p.SiblingsOf(e.Key) {
		list = append(list, sibling.PortAddresses()...)
	}
	return list.SharedWith(e.ClientAddresses())
}

// HasGrants reports whether the controller has granted the attachment an address or a privilege.
func (e Entry) HasGrants() bool {
	return len(e.GrantedAddrs()) > 0 || !e.Static.Privileges().IsEmpty()
}

// A port has one DHCP client for its own MAC address, and one for each further station behind its NIC. Each client is
// described by an Entry with the port's key, so the same rules decide about the addresses of all of them.

// stationEntries returns an entry for each station that a NIC lists. Without the privilege there are none.
func stationEntries(e podnet.Entry) (stations []Entry) {
	if e.Static.Privileges().Stations == 0 {
		return nil
	}
	for _, s := range e.Stations {
		station := Entry{MAC: s.MAC, Term: s.Term, DHCPStatus: podnet.DHCPStatus{State: s.State, Server: s.Server, Expires: s.Expires, Renewal: s.Renewal}}
		station.setClientID(s.ClientID)
		if s.Addr.IsValid() {
			station.Addrs = []netip.Prefix{s.Addr}
		}
		if s.Gateway.IsValid() {
			station.Gateways = []netip.Addr{s.Gateway}
		}
		stations = append(stations, station)
	}
	return stations
}

// setPort sets the port of an entry and of its stations, and whether it is a VM's.
func (e *Entry) setPort(k rowgroup.Key, isVM bool) {
	e.Key, e.IsVM = k, isVM
	for i := range e.Stations {
		e.Stations[i].setPort(k, isVM)
	}
}

// markUnplugged sets IsUnplugged for the entry and its stations.
func (e *Entry) markUnplugged() {
	e.IsUnplugged = true
	for i := range e.Stations {
		e.Stations[i].IsUnplugged = true
	}
}

// Clients returns the entry itself, followed by its stations.
func (e Entry) Clients() []Entry {
	return append([]Entry{e}, e.Stations...)
}

// ClientThat returns the first of the entry's clients for which test returns true, or else the entry itself.
func (e Entry) ClientThat(test func(Entry) bool) Entry {
	if i := slices.IndexFunc(e.Stations, test); i >= 0 && !test(e) {
		return e.Stations[i]
	}
	return e
}

// ClientWithAddr returns the client that uses an address, or else the entry itself.
func (e Entry) ClientWithAddr(a netip.Addr) Entry {
	return e.ClientThat(func(c Entry) bool { return c.UsesAddr(a) })
}

// ClientWithMAC returns the client that has a MAC address, or else the entry itself.
func (e Entry) ClientWithMAC(mac string) Entry {
	return e.ClientThat(func(c Entry) bool { return c.MAC == mac })
}

// ListsStation reports whether one of the entry's stations has a MAC address.
func (e Entry) ListsStation(mac string) bool {
	return slices.ContainsFunc(e.Stations, func(s Entry) bool { return s.MAC == mac })
}

// MaxStations returns how many stations the attachment may have.
func (e Entry) MaxStations() int { return e.Static.Privileges().Stations }
