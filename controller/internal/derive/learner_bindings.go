// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// FloodLimit is how many MAC bindings OVN may learn from one port. A guest that uses more addresses, because it is a
// router or is malicious, is ignored for FloodPause.
const FloodLimit = 16

// FloodPause is how long the ARP packets of a port with more than FloodLimit MAC bindings are ignored.
const FloodPause = 5 * time.Minute

// BindingDecision says what to do about the MAC bindings that OVN has learned from ARP for one MAC address.
type BindingDecision struct {
	// Port is the port that has the MAC address. It is the zero key if there is none, or if the port is within
	// FloodLimit and its address is not learned from ARP. In that case only Useless is set.
	Port rowgroup.Key
	// Accept is the port's new address; the zero Prefix for none.
	Accept netip.Prefix
	// Rejected says why a learned address is not accepted. It is "" if no address was rejected.
	Rejected string
	// Learned are addresses that the port's unseen guest has used, and would have to adopt. They go to RecordLearned.
	Learned []netip.Addr
	// Flood means that the MAC address has more than FloodLimit bindings.
	Flood bool
	// Superseded are the bindings to remove once the port has the new address. Useless
	// are those to remove at once.
	Superseded, Useless []sbdb.MACBinding
}

// EvaluateBindings decides what to do about the bindings that a network's ARP-learning router holds for a MAC address.
// Only the owner of the MAC address can have sent the ARP packets, because port security stops all other ports and that
// router receives nothing from the physical network. IPv6 bindings are useless: no ACL stops neighbor discovery, so any
// port can cause any number of them. So are those for the addresses of the guest's other NICs and stations.
func (l *AddressLearner) EvaluateBindings(now time.Time, network, mac string, observed []sbdb.MACBinding) BindingDecision {
	useless, observed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return !b.IP.Is4() })
	k, ok := l.portWithMAC(network, mac)
	if !ok {
		return BindingDecision{Useless: useless}
	}
	p, e, _ := l.objects.annotationEntryOf(k)
	shared := p.addressesSharedWith(e).Addrs()
	known, observed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return slices.Contains(shared, b.IP) })
	useless = append(useless, known...)
	c := BindingDecision{Port: k, Flood: len(observed) > FloodLimit}
	attempts, observed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return l.isAdoptionAttempt(k, network, b) })
	for _, b := range attempts {
		c.Learned = append(c.Learned, b.IP)
	}
	c.Useless = append(useless, attempts...) // so that the guest's next ARP is learned again
	if !c.Flood && !l.learnsAddressOf(k) {
		if len(attempts) == 0 {
			return BindingDecision{Useless: useless}
		}
		return c
	}
	_, claimed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return e.usesAddr(b.IP) })
	if c.Flood || !e.hasUnconfirmedGuestAddress() {
		// A port that is limited to its confirmed address can have used these addresses only before it was limited.
		c.Useless = append(c.Useless, claimed...)
		return c
	}
	// A probe (RFC 5227) claims no address, and would hide an earlier claim.
	_, claimed = collections.Partition(claimed, func(b sbdb.MACBinding) bool { return b.IP.IsUnspecified() })
	if len(claimed) == 0 {
		return c
	}
	slices.SortFunc(claimed, func(a, b sbdb.MACBinding) int { return cmp.Or(b.Time.Compare(a.Time), a.IP.Compare(b.IP)) })
	latest := claimed[0]
	s := l.newAddressCheck(k, e, network, latest.IP)
	accept, reason := s.check(now, latest.IP)
	if accept {
		c.Accept = netip.PrefixFrom(latest.IP, s.subnet.Bits())
		c.Superseded = slices.DeleteFunc(slices.Clone(observed), func(b sbdb.MACBinding) bool { return b == latest })
	}
	c.Rejected = reason
	return c
}

// portWithMAC returns the port that has a MAC address on a network, if exactly one has it. Ports that only want the
// address, and disabled ports, don't count, because they can't have sent anything. Nor do a port's stations, which must use DHCP.
func (l *AddressLearner) portWithMAC(network, mac string) (k rowgroup.Key, ok bool) {
	for other := range l.rows.byMAC.Get(mac) {
		if l.networks.networkOfPort(other) != network || l.rows.Get(other).disabled || l.rows.Get(other).mac != mac {
			continue
		}
		if ok {
			return rowgroup.Key{}, false
		}
		k, ok = other, true
	}
	p, _, known := l.objects.annotationEntryOf(k)
	if !ok || !known || l.objects.locationOf(p) != inOurZone {
		return rowgroup.Key{}, false
	}
	return k, true
}

// learnsAddressOf reports whether a port's address is learned from its ARP packets. ARP doesn't prove that a DHCP server
// has leased the address to the guest, so the NAD's owner has to allow this. A guest with an adopted address
// chooses no other.
func (l *AddressLearner) learnsAddressOf(k rowgroup.Key) bool {
	p, n := l.objects.pods.Get(k.PodName()), l.objects.nads.Get(k.NAD())
	if n == nil || n.conf == nil {
		return false
	}
	e, _ := p.entry(k)
	return e.guestSetsIPv4() && !e.hasAdoptedIPv4() && l.guestsMayChooseAddress(cmp.Or(l.networks.nads.Get(k.NAD()).conf, n.conf))
}

// newAddressCheck collects what is needed to decide whether port k may have the address ip, which it has claimed by ARP.
func (l *AddressLearner) newAddressCheck(k rowgroup.Key, e annotationEntry, network string, ip netip.Addr) addressCheck {
	s := addressCheck{staticErr: l.ranges.annotationError(network), changes: l.changes[k]}
	for _, p := range e.addrs {
		s.own = append(s.own, p.Addr())
	}
	s.nodeErr = l.checkNoNodeMayHave(network, ip)
	s.subnet = l.knownSubnet(e, network)
	s.admissionErr = l.arbiter.admit(e, network, portaddr.Request(portaddr.Learned, ip))
	return s
}

// knownSubnet returns the subnet of the attachment's lease, else that of any other lease on the network; it
// is invalid if there is none.
func (l *AddressLearner) knownSubnet(e annotationEntry, network string) netip.Prefix {
	if p := e.ipv4Prefix(); p.IsValid() {
		return p
	}
	for _, n := range l.networks.served.Get(network) {
		for k := range l.ports.onNAD(n.name) {
			if _, e, ok := l.objects.annotationEntryOf(k); ok && e.ipv4Prefix().IsValid() {
				return e.ipv4Prefix()
			}
		}
	}
	return netip.Prefix{}
}

// RecordAddressChange records that a port's address has changed. It also forgets the ports whose last change is older than
// ChangeWindow.
func (l *AddressLearner) RecordAddressChange(now time.Time, k rowgroup.Key) {
	maps.DeleteFunc(l.changes, func(_ rowgroup.Key, times []time.Time) bool { return len(withinChangeWindow(now, times)) == 0 })
	l.changes[k] = append(withinChangeWindow(now, l.changes[k]), now)
}

// Edit writes the accepted address into the pod's annotation as confirmed, which limits the port to that address.
func (c BindingDecision) Edit(e *podnet.Entry) {
	if e.DHCP.State == podnet.StateBound {
		return // a lease has confirmed an address meanwhile
	}
	e.DHCP.State = podnet.StateBound
	e.DHCP.Expires = time.Time{} // the DHCP server's address stays in the annotation, so that no guest can claim it
	e.SetLeased(c.Accept)
}

// GuestUpdate describes a change of one attachment in the annotation of a VM's pod, as far as it affects MAC bindings.
type GuestUpdate struct {
	// Network and MAC are the port's network and MAC address before the change.
	Network, MAC string

	before, after annotationEntry
}

// Outdates reports whether the change makes a binding of u.MAC stale, because the guest no longer has the address or is
// gone.
func (u GuestUpdate) Outdates(b sbdb.MACBinding) bool {
	gone := u.after.mac != u.before.mac
	return (gone || u.before.hasAddr(b.IP)) && !u.after.hasAddr(b.IP)
}

// guestUpdates returns a GuestUpdate for each attachment of the old version of a pod whose guest may have MAC bindings.
// Either version may be nil.
func (l *AddressLearner) guestUpdates(old, now *pod) []GuestUpdate {
	if old == nil {
		return nil
	}
	var updates []GuestUpdate
	for _, e := range old.entries {
		if !e.guestSetsIPv4() {
			continue // nothing is learned about the port
		}
		u := GuestUpdate{Network: l.networks.networkOfPort(e.key), MAC: e.mac, before: e}
		if now != nil && now.uid == old.uid {
			u.after, _ = now.entry(e.key)
		}
		updates = append(updates, u)
	}
	return updates
}
