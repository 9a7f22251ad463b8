// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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
	// Conflict names the rejected address of a guest of ovnkube-node and the port that has it, if that is the reason.
	Conflict podevent.Fact
	// Waits means that a claim is put off, so the bindings have to be evaluated again later.
	Waits bool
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
func (l *Learner) EvaluateBindings(now time.Time, network, mac string, observed []sbdb.MACBinding) BindingDecision {
	useless, observed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return !b.IP.Is4() })
	k, ok := l.portWithMAC(network, mac)
	if !ok {
		return BindingDecision{Useless: useless}
	}
	p, e, _ := l.objects.EntryOf(k)
	shared := p.AddressesSharedWith(e).Addrs()
	known, observed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return slices.Contains(shared, b.IP) })
	useless = append(useless, known...)
	c := BindingDecision{Port: k, Flood: len(observed) > FloodLimit}
	attempts, observed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return l.isAdoptionAttempt(k, network, b) })
	for _, b := range attempts {
		c.Learned = append(c.Learned, b.IP)
	}
	c.Useless = append(useless, attempts...) // so that the guest's next ARP is learned again
	if !c.Flood && !l.LearnsAddressOf(k) {
		if len(attempts) == 0 {
			return BindingDecision{Useless: useless}
		}
		return c
	}
	own, claimed := collections.Partition(observed, func(b sbdb.MACBinding) bool { return e.UsesAddr(b.IP) })
	if c.Flood || !e.HasUnconfirmedGuestAddress() {
		// A port that is limited to its confirmed address can have used these addresses only before it was limited.
		c.Useless = append(c.Useless, claimed...)
		return c
	}
	if e.IsOVNKubeGuest() {
		var outdated, waiting []sbdb.MACBinding
		outdated, claimed = collections.Partition(claimed, func(b sbdb.MACBinding) bool { return l.isOutdated(b, e, observed) })
		c.Useless = append(c.Useless, outdated...)
		waiting, claimed = collections.Partition(claimed, func(b sbdb.MACBinding) bool { return l.mustWait(now, e, b) })
		c.Waits = len(waiting) > 0
	}
	if c.Waits {
		c.Useless = append(c.Useless, own...) // OVN then reports the guest's next ARP from its own address, which outdates the claim
	}
	// A probe (RFC 5227) claims no address, and would hide an earlier claim.
	_, claimed = collections.Partition(claimed, func(b sbdb.MACBinding) bool { return b.IP.IsUnspecified() })
	if len(claimed) == 0 {
		return c
	}
	slices.SortFunc(claimed, func(a, b sbdb.MACBinding) int { return cmp.Or(b.Time.Compare(a.Time), a.IP.Compare(b.IP)) })
	latest := claimed[0]
	s := l.newAddressCheck(k, e, network, latest.IP)
	inUse, isInUse := errors.AsType[arbiter.InUseError](s.admissionErr)
	contests := isInUse && e.IsOVNKubeGuest()
	if contests && l.waitsFor(inUse.Holder, k) {
		// The entry then frees this guest's old address for the others. The holder's port keeps the new one until it has moved too.
		s.admissionErr = nil
	}
	accept, reason := s.check(now, latest.IP)
	if accept {
		c.Accept = netip.PrefixFrom(latest.IP, s.subnet.Bits())
		c.Superseded = slices.DeleteFunc(slices.Clone(observed), func(b sbdb.MACBinding) bool { return b == latest })
	}
	c.Rejected = reason
	if contests && !accept {
		c.Conflict = podevent.Fact{Attachment: k.NADKey(), Address: latest.IP, Holder: arbiter.AsHolder(inUse.Holder)}
		c.Useless = append(c.Useless, own...) // as for a claim that waits
	}
	return c
}

// portWithMAC returns the port that has a MAC address on a network, if exactly one has it. Ports that only want the
// address, and disabled ports, don't count, because they can't have sent anything. Nor do a port's stations, which must use DHCP.
func (l *Learner) portWithMAC(network, mac string) (k rowgroup.Key, ok bool) {
	for other := range l.rows.ByMAC.Get(mac) {
		if l.networks.NetworkOfPort(other) != network || l.rows.Get(other).Disabled || l.rows.Get(other).MAC != mac {
			continue
		}
		if ok {
			return rowgroup.Key{}, false
		}
		k, ok = other, true
	}
	p, _, known := l.objects.EntryOf(k)
	if !ok || !known || l.objects.LocationOf(p) != input.InOurZone {
		return rowgroup.Key{}, false
	}
	return k, true
}

// LearnsAddressOf reports whether a port's address is learned from its ARP packets. ARP doesn't prove that a DHCP server
// has leased the address to the guest, so the NAD's owner has to allow this. A guest with an adopted address
// chooses no other.
func (l *Learner) LearnsAddressOf(k rowgroup.Key) bool {
	p, n := l.objects.Pods.Get(k.PodName()), l.objects.NADs.Get(k.NAD())
	if n == nil || n.Conf == nil {
		return false
	}
	e, _ := p.Entry(k)
	return e.GuestSetsIPv4() && !e.HasAdoptedIPv4() && l.GuestsMayChooseAddress(cmp.Or(l.networks.NADs.Get(k.NAD()).Conf, n.Conf))
}

// newAddressCheck collects what is needed to decide whether port k may have the address ip, which it has claimed by ARP.
func (l *Learner) newAddressCheck(k rowgroup.Key, e input.Entry, network string, ip netip.Addr) addressCheck {
	s := addressCheck{staticErr: l.ranges.AnnotationError(network), changes: l.changes[k]}
	for _, p := range e.Addrs {
		s.own = append(s.own, p.Addr())
	}
	s.nodeErr = l.checkNoNodeMayHave(network, ip)
	s.subnet = l.knownSubnet(e, network)
	if !s.subnet.IsValid() && ip == e.Renewal.Lapsed {
		s.subnet = netip.PrefixFrom(ip, ip.BitLen()) // A server has leased it on this network, so it is in the subnet.
	}
	s.admissionErr = l.arbiter.Admit(e, network, portaddr.Request(portaddr.Learned, ip))
	return s
}

// knownSubnet returns the subnet of the attachment's lease, else that of any other lease on the network; it
// is invalid if there is none. An address without a subnet mask doesn't count.
func (l *Learner) knownSubnet(e input.Entry, network string) netip.Prefix {
	showsSubnet := func(e input.Entry) bool { return e.IPv4Prefix().IsValid() && !e.IPv4Prefix().IsSingleIP() }
	if showsSubnet(e) {
		return e.IPv4Prefix()
	}
	for _, n := range l.networks.Served.Get(network) {
		for k := range l.ports.OnNAD(n.Name) {
			if _, e, ok := l.objects.EntryOf(k); ok && showsSubnet(e) {
				return e.IPv4Prefix()
			}
		}
	}
	return netip.Prefix{}
}

// RecordAddressChange records that a port's address has changed. It also forgets the ports whose last change is older than
// grants.ChangeWindow.
func (l *Learner) RecordAddressChange(now time.Time, k rowgroup.Key) {
	maps.DeleteFunc(l.changes, func(_ rowgroup.Key, times []time.Time) bool { return len(grants.WithinChangeWindow(now, times)) == 0 })
	l.changes[k] = append(grants.WithinChangeWindow(now, l.changes[k]), now)
}

// Edit writes the accepted address into the pod's annotation as confirmed, which limits the port to that address.
// An entry of ovnkube-node has no state, and gets none: no node daemon would open the port again for the guest's next lease.
func (c BindingDecision) Edit(e *podnet.Entry) {
	if e.DHCP.State == podnet.StateBound {
		return // a lease has confirmed an address meanwhile
	}
	if e.DHCP.State == "" && len(e.Addrs) == 0 {
		return // the ADD of a new sandbox has begun meanwhile
	}
	if e.DHCP.State != "" {
		e.DHCP.State = podnet.StateBound
	}
	e.DHCP.Expires = time.Time{} // the DHCP server's address stays in the annotation, so that no guest can claim it
	e.DHCP.Renewal.Identity = "" // With it, the entry would describe a lease without end.
	e.SetLeased(c.Accept)
}

// GuestUpdate describes a change of one attachment in the annotation of a VM's pod, as far as it affects MAC bindings.
type GuestUpdate struct {
	// Network and MAC are the port's network and MAC address before the change.
	Network, MAC string

	before, after input.Entry
	arrived       bool // the guest has just migrated to the pod
}

// Outdates reports whether the change makes a binding of u.MAC stale, because the guest no longer has the address or is
// gone.
func (u GuestUpdate) Outdates(b sbdb.MACBinding) bool {
	gone := u.after.MAC != u.before.MAC
	return (gone || u.before.HasAddr(b.IP)) && !u.after.HasAddr(b.IP)
}

// GuestUpdates returns a GuestUpdate for each attachment of the old version of a pod whose guest may have MAC bindings.
// Either version may be nil.
func (l *Learner) GuestUpdates(old, now *input.Pod) []GuestUpdate {
	if old == nil {
		return nil
	}
	var updates []GuestUpdate
	for _, e := range old.Entries {
		if !e.GuestSetsIPv4() {
			continue // nothing is learned about the port
		}
		u := GuestUpdate{Network: l.networks.NetworkOfPort(e.Key), MAC: e.MAC, before: e}
		if now != nil && now.UID == old.UID {
			u.after, _ = now.Entry(e.Key)
			u.arrived = old.Launcher.Awaited() && now.Launcher.Arrived
		}
		updates = append(updates, u)
	}
	return updates
}

// addressCheck holds what is needed to decide whether a port may have an IP address that it has claimed by ARP.
type addressCheck struct {
	// own lists the addresses that the port already has. OVN itself answers ARP for them, so a binding for one of them
	// proves nothing.
	own []netip.Addr
	// subnet is the network's subnet. It is invalid until some pod on the network has a lease.
	subnet netip.Prefix
	// admissionErr is the result of arbiter.Arbiter.Admit.
	admissionErr error
	// nodeErr is set if a node has the address.
	nodeErr error
	// staticErr is set if the annotation with the static ranges is unreadable, so that they may be incomplete.
	staticErr error
	// changes are the times at which the port has changed its address.
	changes []time.Time
}

// check decides whether to accept an address that a port's guest claims by ARP. A guest can claim any address, and
// accepting a wrong one would divert traffic from its owner. reason says why the address is rejected, and is "" if there
// is nothing to report.
func (s addressCheck) check(now time.Time, ip netip.Addr) (accept bool, reason string) {
	reject := func(format string, args ...any) (bool, string) {
		return false, fmt.Sprintf("address %s, claimed by ARP, is not accepted: ", ip) + fmt.Sprintf(format, args...)
	}
	changes := len(grants.WithinChangeWindow(now, s.changes))
	inUse, isInUse := errors.AsType[arbiter.InUseError](s.admissionErr)
	switch {
	case slices.Contains(s.own, ip), !ip.Is4(), ip.IsUnspecified():
		return false, "" // nothing new, IPv6, or a probe (RFC 5227)
	case ip.IsMulticast() || ip.IsLoopback() || ip.IsLinkLocalUnicast():
		return reject("it is a multicast, loopback or link-local address")
	case s.nodeErr != nil:
		return reject("%v", s.nodeErr)
	case !s.subnet.IsValid():
		return reject("the network's subnet is not known, since no pod on it has an IPv4 address with a subnet mask")
	case !s.subnet.Contains(ip):
		return reject("it is outside the network's subnet, %s", s.subnet.Masked())
	case s.subnet.Bits() < 31 && (ip == s.subnet.Masked().Addr() || !s.subnet.Contains(ip.Next())):
		return reject("it is the network or broadcast address of %s", s.subnet.Masked())
	case isInUse:
		return reject("pod %s has it. If the DHCP server has leased it to this guest, restart that pod or its VM", inUse.Holder.PodName())
	case errors.Is(s.admissionErr, arbiter.ErrInStaticRange):
		return reject("it is in a static range: ask for it with the annotation %s or %s", selection.StaticAnnotation, selection.VirtualAnnotation)
	case s.admissionErr != nil:
		return reject("%v", s.admissionErr)
	case s.staticErr != nil:
		return reject("it may be in a static range: %v", s.staticErr)
	case changes >= grants.MaxChanges:
		return reject("the port's address has already changed %d times within %v", changes, grants.ChangeWindow)
	}
	return true, ""
}

const (
	// MACBindingLifetime is the age at which the controller removes a MAC binding.
	MACBindingLifetime = 5 * time.Minute
	// ovnAgeThreshold is the age at which OVN itself removes a MAC binding, in case no controller is running. After 3/16
	// of this time, ovn-controller 26.03 begins to probe the address and to refresh the timestamp, which then no longer
	// shows when the guest claimed the address. MACBindingLifetime must be shorter than that.
	ovnAgeThreshold = time.Hour
)

// ExpiredMACBindings returns the bindings that have reached MACBindingLifetime, and the time at which the next of the
// others expires. next is zero if none will. Bindings without a timestamp are left to OVN's own aging.
func ExpiredMACBindings(now time.Time, bindings []sbdb.MACBinding) (expired []sbdb.MACBinding, next time.Time) {
	for _, b := range bindings {
		if b.Time.IsZero() {
			continue
		}
		end := b.Time.Add(MACBindingLifetime)
		switch {
		case !end.After(now):
			expired = append(expired, b)
		case next.IsZero() || end.Before(next):
			next = end
		}
	}
	return expired, next
}
