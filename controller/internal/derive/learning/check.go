// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
)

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
		return reject("the network's subnet is not known, since no pod on it has an IPv4 address")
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
