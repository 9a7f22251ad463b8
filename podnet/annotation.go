// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// Annotation is the key of the pod annotation that holds the pod's addresses on each
// network. The node daemon and the controller both read and write it.
const Annotation = "k8s.ovn.org/pod-networks"

// States of an address that a DHCP server leased.
const (
	StateOpen  = "open"
	StateBound = "bound"
	StateLost  = "lost"
)

// Networks is the value of Annotation: an object with one entry per NAD key. It keeps
// entries and fields that it does not know. The zero value stands for an annotation
// that is not set. Values are immutable.
type Networks struct {
	entries    map[string]json.RawMessage
	annotation AnnotationKey // the annotation's key, for error messages
}

// Entry is what an annotation says about one attachment on a DHCP network.
type Entry struct {
	// MAC is always set.
	MAC net.HardwareAddr
	// Addrs are the pod's addresses, with the prefix length of their subnet: first the
	// leased one, then those of IPv6. It is empty while none is known. Adopted addresses are not among
	// them: see AllAddrs.
	Addrs    []netip.Prefix
	Gateways []netip.Addr
	Routes   []Route
	Role     string
	// IPAMMode is "dhcp" on the networks that this product serves.
	IPAMMode string
	// DHCP is the state of the attachment's lease. It is the zero value in entries that another program wrote.
	DHCP DHCPStatus
	// Migration is the state of a VM's migration. If it is nil, Networks.With keeps that of the previous entry.
	Migration *Migration
	// NIC is the zero value for a plain pod, and in entries of older versions.
	NIC NIC
	// Static is nil unless the attachment asks for static addresses or virtual IPs.
	Static *Static
	// Adoption is nil unless the guest may adopt addresses, or has adopted some. If it is nil, Networks.With keeps that of
	// the previous entry. A pointer to the zero value removes it.
	Adoption *Adoption
	Claims   Claims
	// Stations are the further DHCP clients behind the NIC, the oldest first.
	Stations []Station
	// Admission answers Stations. If it is nil, Networks.With keeps that of the previous entry. A pointer to the zero
	// value removes it.
	Admission *Admission
}

// FollowLease copies the lease, with its addresses, gateways and routes, and the stations from another entry of the same
// DHCP client.
func (e *Entry) FollowLease(other Entry) {
	other.DHCP.IPv6 = e.DHCP.IPv6 // the attachment keeps its own address families
	other.DHCP.IPv6Only = e.DHCP.IPv6Only
	other.DHCP.StaticOnly = e.DHCP.StaticOnly
	e.Addrs, e.Gateways, e.Routes, e.DHCP = other.Addrs, other.Gateways, other.Routes, other.DHCP
	e.Stations = other.Stations
}

// Leased returns the IPv4 address; the zero Prefix if there is none.
func (e Entry) Leased() netip.Prefix {
	i := slices.IndexFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr().Is4() })
	if i < 0 {
		return netip.Prefix{}
	}
	return e.Addrs[i]
}

// IPv6 returns the IPv6 addresses.
func (e Entry) IPv6() []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(e.Addrs), func(p netip.Prefix) bool { return p.Addr().Is4() })
}

// SetLeased replaces the IPv4 address, and keeps the IPv6 addresses.
func (e *Entry) SetLeased(p netip.Prefix) { e.Addrs = append([]netip.Prefix{p}, e.IPv6()...) }

// SetIPv6 replaces the IPv6 addresses and gateways, and keeps those of IPv4.
func (e *Entry) SetIPv6(addrs []netip.Prefix, gateways []netip.Addr) {
	e.Addrs = slices.DeleteFunc(slices.Clone(e.Addrs), func(p netip.Prefix) bool { return p.Addr().Is6() })
	e.Gateways = slices.DeleteFunc(slices.Clone(e.Gateways), netip.Addr.Is6)
	e.Addrs, e.Gateways = append(e.Addrs, addrs...), append(e.Gateways, gateways...)
}

// Migration is the state of a virtual machine's migration, for one attachment.
type Migration struct {
	// Arrived is true once the node daemon has seen traffic from the guest on the attachment, so the guest has
	// migrated to the pod. The node daemon writes it. It counts only for a pod that was created as a migration's target.
	Arrived bool `json:"arrived,omitempty"`
	// YieldedTo is the UID of the pod that the guest has migrated to. It says that the port
	// of this attachment has been disabled, so that the port of that pod can be enabled. A
	// controller writes it if the other port belongs to the controller of another zone.
	YieldedTo types.UID `json:"yielded_to,omitempty"`
	// Standby says that nothing in the pod sends from the guest's MAC address before the guest arrives, so the port can be
	// enabled in advance. The node daemon writes it at the ADD of a migration's target.
	Standby bool `json:"standby,omitempty"`
}

// Route is a route of an attachment. The default route is a gateway, never a Route.
type Route struct {
	Dest    netip.Prefix `json:"dest"`
	NextHop netip.Addr   `json:"nextHop"`
}

// DHCPStatus is the state of an attachment's DHCP client and lease.
type DHCPStatus struct {
	// State is empty until the first lease.
	State string `json:"state,omitempty"`
	// Broadcast says, until the first lease, that the pod's DHCP client asks for broadcast replies (RFC 2131, 4.1).
	// Its port then needn't accept unicast replies to the offered address, as the port of another program's entry must.
	Broadcast bool `json:"broadcast,omitempty"`
	// ClientID is the client identifier (RFC 2132, 9.14) that the attachment sends if
	// the network's configuration sets one, in hexadecimal. It is empty for the
	// default, which is 01 and the MAC address.
	ClientID string `json:"client_id,omitempty"`
	// IPv6 says that the pod has IPv6 on the network, even if it has no address yet.
	IPv6 bool `json:"ipv6,omitempty"`
	// IPv6Only says that the attachment has no IPv4. State is then StateBound from the end of its ADD on.
	IPv6Only bool `json:"ipv6_only,omitempty"`
	// StaticOnly says that the attachment was made for a network without a DHCPv4 server. Unless the entry requests a
	// static IPv4 address, the VM's guest chooses one, and State is StateOpen until that address is accepted.
	StaticOnly bool `json:"static_only,omitempty"`
	// Resolver is the DNS configuration that DHCPv6 servers give; nil if there is none. It is informational: a
	// running pod's own DNS configuration doesn't change.
	Resolver *Resolver `json:"ipv6_resolver,omitempty"`
	// Former is the client's previous address on the network, while it has no address.
	// The node daemon requests it first.
	Former netip.Addr `json:"former,omitzero"`
	// FormerUnused says that no guest has used Former, so that its lease was released.
	FormerUnused bool `json:"former_unused,omitempty"`
	// Source is the address from which a guest's DHCP client sends while its port is open, if the entry doesn't have
	// that address. The guest may, for example, be renewing a lease that the node has missed. 0.0.0.0 means that the node
	// expects no such address. If the field is missing, the node can't tell, and DHCP passes from every free address.
	Source netip.Addr `json:"source,omitzero"`
	// Stored is the lease on which a virtual machine starts if no server answers. Like Former, the
	// controller writes it, and it is removed when the ADD reports its result.
	Stored *StoredLease `json:"stored_lease,omitempty"`
	// Release is ReleaseNever if the node keeps a guest's lease, and won't release it.
	Release string `json:"release,omitempty"`
	// Provisional says, with StateOpen, that only the ADD has held a guest's lease, so that a DEL would release it.
	Provisional bool `json:"provisional,omitempty"`
	// Renewal is set if a guest has a lease of its own.
	Renewal GuestRenewal `json:"renewal,omitzero"`
	// NeverLeased says, with StateLost, that a virtual machine has started without a lease and still has none.
	NeverLeased bool `json:"never_leased,omitempty"`
	// Renews is the time from which the lease may have been renewed without an update of the entry, and LeaseTime
	// the length of a pod's lease in seconds. Both are zero if every renewal is written, and in entries of older versions.
	Renews    time.Time `json:"renews,omitzero"`
	LeaseTime uint32    `json:"lease_time,omitempty"`
	// Expires is the end of the lease when the entry was written. It is zero for a lease without end, and if the end is
	// unknown. The end is unknown if Server is missing, if Renews is set, or if a guest has neither Answer nor Renewal.Identity.
	Expires time.Time  `json:"expires,omitzero"`
	Server  netip.Addr `json:"server,omitzero"`
	// Answer is set if OVN answers the DHCP client in a VM's guest. The node then keeps the guest's lease.
	Answer *Answer `json:"answer,omitempty"`
}

// Resolver is a DNS configuration.
type Resolver struct {
	DNS    []netip.Addr `json:"dns,omitempty"`
	Search []string     `json:"search,omitempty"`
}

// wireEntry is the JSON form of an entry. The fields ip_address and gateway_ip predate
// dual-stack. They are written if there is exactly one address or gateway.
type wireEntry struct {
	IPs      []string   `json:"ip_addresses"`
	MAC      string     `json:"mac_address"`
	Gateways []string   `json:"gateway_ips,omitempty"`
	Routes   []Route    `json:"routes,omitempty"`
	IP       string     `json:"ip_address,omitempty"`
	Gateway  string     `json:"gateway_ip,omitempty"`
	Role     string     `json:"role,omitempty"`
	IPAMMode string     `json:"ipam_mode,omitempty"`
	DHCP     DHCPStatus `json:"dhcp,omitzero"`

	Migration *Migration `json:"migration,omitempty"`
	NIC       NIC        `json:"nic,omitzero"`
	Static    *Static    `json:"static,omitempty"`
	Adoption  *Adoption  `json:"adoption,omitzero"`
	Claims    Claims     `json:"claims,omitzero"`
	Stations  []Station  `json:"stations,omitempty"`
	Admission *Admission `json:"admission,omitzero"`
}

// ParseNetworks parses the value of Annotation; "" stands for one that is not set. Entries
// are parsed when they are asked for, so a broken one does not affect the others.
func ParseNetworks(value string) (Networks, error) {
	return AnnotationKey("").Parse(value)
}

// Parse is like ParseNetworks, but for a value of the annotation k.
func (k AnnotationKey) Parse(value string) (Networks, error) {
	n := Networks{annotation: k}
	if value == "" {
		return n, nil
	}
	if err := json.Unmarshal([]byte(value), &n.entries); err != nil {
		return n, fmt.Errorf("annotation %s is not a JSON object: %w", k, err)
	}
	if err := checkEntries(k, len(n.entries)); err != nil {
		return Networks{}, err
	}
	return n, nil
}

// checkEntries limits how many logical ports a pod can get through its annotation, since the pod's owner may be able to write that.
func checkEntries(k AnnotationKey, count int) error {
	return limit.Check("annotation "+k.String(), count, "entries", limit.Attachments)
}

// String returns the value for the annotation, with sorted keys.
func (n Networks) String() string {
	if len(n.entries) == 0 {
		return "{}"
	}
	// Marshalling can't fail, since each raw value was itself parsed or marshalled.
	out, _ := json.Marshal(n.entries)
	return string(out)
}

// Keys returns the NAD keys of all entries, sorted.
func (n Networks) Keys() []string {
	return slices.Sorted(maps.Keys(n.entries))
}

// Entry returns the entry of a NAD key; ok is false if there is none.
func (n Networks) Entry(key string) (entry Entry, ok bool, err error) {
	raw, ok := n.entries[key]
	if !ok {
		return Entry{}, false, nil
	}
	entry, err = parseEntry(raw)
	if err != nil {
		return Entry{}, true, fmt.Errorf("annotation %s: entry %q: %w", n.annotation, key, err)
	}
	return entry, true, nil
}

// EntryIn returns the entry of a NAD key in a value of Annotation; ok is false if there is none.
func EntryIn(value, key string) (entry Entry, ok bool, err error) {
	return AnnotationKey(Annotation).EntryIn(value, key)
}

// EntryIn is like the function EntryIn, but for a value of the annotation k.
func (k AnnotationKey) EntryIn(value, key string) (entry Entry, ok bool, err error) {
	networks, err := k.Parse(value)
	if err != nil {
		return Entry{}, false, err
	}
	return networks.Entry(key)
}

func parseEntry(raw json.RawMessage) (Entry, error) {
	var w wireEntry
	if err := json.Unmarshal(raw, &w); err != nil {
		return Entry{}, err
	}
	e := Entry{Routes: w.Routes, Role: w.Role, IPAMMode: w.IPAMMode, DHCP: w.DHCP, Migration: w.Migration, NIC: w.NIC, Static: w.Static}
	e.Adoption, e.Claims = w.Adoption, w.Claims
	if _, err := hex.DecodeString(w.DHCP.ClientID); err != nil {
		return Entry{}, fmt.Errorf("field dhcp.client_id: %q: %w", w.DHCP.ClientID, err)
	}
	if err := w.DHCP.Answer.check(); err != nil {
		return Entry{}, fmt.Errorf("field dhcp.answer.%w", err)
	}
	if err := w.DHCP.Stored.Validate(); err != nil {
		return Entry{}, fmt.Errorf("field dhcp.stored_lease.%w", err)
	}
	if err := w.Static.Validate(); err != nil {
		return Entry{}, fmt.Errorf("field static: %w", err)
	}
	if err := w.Adoption.Validate(); err != nil {
		return Entry{}, fmt.Errorf("field adoption.%w", err)
	}
	if err := w.Claims.Validate(); err != nil {
		return Entry{}, fmt.Errorf("field claims.%w", err)
	}
	var err error
	if e.MAC, err = ParseMAC(w.MAC); err != nil {
		return Entry{}, fmt.Errorf("field mac_address: %w", err)
	}
	if err := validateStations(w.Stations, e.MAC.String()); err != nil {
		return Entry{}, fmt.Errorf("field stations: %w", err)
	}
	e.Stations, e.Admission = w.Stations, w.Admission
	if len(w.IPs) == 0 && w.IP != "" {
		w.IPs = []string{w.IP}
	}
	for _, s := range w.IPs {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return Entry{}, fmt.Errorf("field ip_addresses: %w", err)
		}
		if !isAssignable(p.Addr()) {
			return Entry{}, fmt.Errorf("field ip_addresses: %q: not an address that a pod can have", s)
		}
		if !e.Adoption.Grants(p.Addr()) {
			e.Addrs = append(e.Addrs, p)
		}
	}
	if len(w.Gateways) == 0 && w.Gateway != "" {
		w.Gateways = []string{w.Gateway}
	}
	for _, s := range w.Gateways {
		a, err := netip.ParseAddr(s)
		if err != nil {
			return Entry{}, fmt.Errorf("field gateway_ips: %w", err)
		}
		e.Gateways = append(e.Gateways, a)
	}
	return e, nil
}

// isAssignable reports whether an entry may list an address as a pod's. That includes IPv6 link-local addresses:
// entries omit only the one that every interface derives from its MAC address.
func isAssignable(a netip.Addr) bool {
	return !a.Is4In6() && !a.IsUnspecified() && !a.IsMulticast() && !a.IsLoopback() && a != netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

// With returns n with the entry of a NAD key set. The entry keeps those fields that this version doesn't know, since
// a newer one may have written them. So do the objects in it that entrySchema lists.
// It rejects a 257th entry, with which none could be read any more.
func (n Networks) With(key string, entry Entry) (Networks, error) {
	old, exists := n.entries[key]
	if err := checkEntries(n.annotation, len(n.entries)+1); err != nil && !exists {
		return n, fmt.Errorf("with entry %q: %w", key, err)
	}
	if entry.Migration == nil {
		var kept struct {
			Migration *Migration `json:"migration"`
		}
		_ = json.Unmarshal(old, &kept) // an unreadable migration state is dropped
		entry.Migration = kept.Migration
	}
	if entry.Adoption == nil {
		entry.Adoption = adoptionIn(old)
	}
	if entry.Admission == nil {
		entry.Admission = admissionIn(old)
	}
	merged, err := json.Marshal(entry.toWire())
	if err == nil {
		merged, err = entrySchema.keepUnknownFields(merged, old)
	}
	if err != nil {
		return n, fmt.Errorf("annotation %s: entry %q: %w", n.annotation, key, err)
	}
	out := Networks{entries: map[string]json.RawMessage{}, annotation: n.annotation}
	maps.Copy(out.entries, n.entries)
	out.entries[key] = merged
	return out, nil
}

// WithEntry returns a value of Annotation with the entry of a NAD key set: see Networks.With.
func WithEntry(value, key string, entry Entry) (string, error) {
	return AnnotationKey(Annotation).WithEntry(value, key, entry)
}

// WithEntry is like the function WithEntry, but for a value of the annotation k.
func (k AnnotationKey) WithEntry(value, key string, entry Entry) (string, error) {
	networks, err := k.Parse(value)
	if err == nil {
		networks, err = networks.With(key, entry)
	}
	return networks.String(), err
}

// Without returns n without the entry of a NAD key.
func (n Networks) Without(key string) Networks {
	out := Networks{entries: maps.Clone(n.entries), annotation: n.annotation}
	delete(out.entries, key)
	return out
}

// toWire converts an entry to its JSON form.
func (e *Entry) toWire() wireEntry {
	w := wireEntry{
		IPs: Texts(e.AllAddrs()), MAC: e.MAC.String(), Gateways: Texts(e.Gateways), Routes: e.Routes,
		Role: e.Role, IPAMMode: e.IPAMMode, DHCP: e.DHCP, Migration: e.Migration, NIC: e.NIC, Static: e.Static,
		Adoption: e.Adoption, Claims: e.Claims, Stations: e.Stations, Admission: e.Admission,
	}
	if len(w.IPs) == 1 {
		w.IP = w.IPs[0]
	}
	if len(w.Gateways) == 1 {
		w.Gateway = w.Gateways[0]
	}
	return w
}

// Texts returns the text of each value, such as an address; nil for none.
func Texts[T fmt.Stringer](values []T) (texts []string) {
	for _, v := range values {
		texts = append(texts, v.String())
	}
	return texts
}

// Printable replaces unprintable characters by spaces, so that a tenant or a DHCP server can't control a terminal.
// It leaves out the middle of a text that is longer than 2,000 bytes.
func Printable(text string) string {
	blanked := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
	return plaintext.Line(blanked)
}
