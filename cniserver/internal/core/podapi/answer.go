// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// guestLeaseDivisor is the ratio of the node's lease time to the lease time that OVN grants the guest.
const guestLeaseDivisor = 4

// GuestLeaseTime returns the lease time that OVN gives a guest. With 0, a controller of any version keeps OVN from answering.
func GuestLeaseTime(lease dhcp.Lease) time.Duration {
	switch {
	case lease.IsRefused():
		return 0
	case lease.Expires.IsZero():
		return podnet.MaxAnswerLeaseTime
	}
	return min(podnet.MaxAnswerLeaseTime, lease.Expires.Sub(lease.Acquired)/guestLeaseDivisor)
}

// buildOVNAnswer returns the DHCP options that OVN sends to a guest for its lease, on a network with this MTU. omitted are
// the values that OVN can't pass on.
func buildOVNAnswer(lease dhcp.Lease, mtu int) (answer *podnet.Answer, omitted []string) {
	answer = &podnet.Answer{LeaseTime: int(GuestLeaseTime(lease) / time.Second), Domain: lease.Domain, MTU: state.PodMTU(mtu, lease.MTU)}
	answer.DNS = truncateValues(lease.DNS, podnet.MaxAnswerAddrs, &omitted)
	answer.NTP = truncateValues(lease.NTP, podnet.MaxAnswerAddrs, &omitted)
	for _, r := range truncateValues(lease.Routes, podnet.MaxAnswerRoutes, &omitted) {
		hop := r.Gateway
		if !hop.IsValid() {
			hop = netip.IPv4Unspecified()
		}
		answer.Routes = append(answer.Routes, podnet.Route{Dest: r.Dst, NextHop: hop})
	}
	omitted = append(omitted, podnet.Texts(lease.Unusable)...)
	room := podnet.MaxAnswerSearch
	for _, name := range lease.Search {
		room -= len(name) + 2
		if room < 0 {
			omitted = append(omitted, name)
			continue
		}
		answer.Search = append(answer.Search, name)
	}
	return answer, omitted
}

// AsSentToGuestByOVN returns a lease with only the settings that OVN sends to a guest, on a network with this MTU. A lease that
// was read from an annotation entry has no others, so it can be compared with a server's lease only in this form.
func AsSentToGuestByOVN(lease dhcp.Lease, mtu int) dhcp.Lease {
	answer, _ := buildOVNAnswer(lease, mtu)
	lease.Routes = nil
	return withOVNAnswer(lease, answer)
}

// withOVNAnswer returns a lease with the DHCP options that OVN sends to the guest. The answer's routes are added to the
// lease's.
func withOVNAnswer(lease dhcp.Lease, answer *podnet.Answer) dhcp.Lease {
	lease.DNS = answer.DNS
	lease.NTP = answer.NTP
	lease.Domain = answer.Domain
	lease.Search = answer.Search
	lease.MTU = answer.MTU
	for _, r := range answer.Routes {
		if r.NextHop.IsUnspecified() {
			r.NextHop = netip.Addr{}
		}
		lease.Routes = append(lease.Routes, dhcp.Route{Dst: r.Dest, Gateway: r.NextHop})
	}
	return lease
}

// truncateValues returns the first values, up to the limit most, or nil if there are none. It adds the others to omitted.
func truncateValues[T fmt.Stringer](values []T, most int, omitted *[]string) (first []T) {
	n := min(len(values), most)
	*omitted = append(*omitted, podnet.Texts(values[n:])...)
	return append(first, values[:n]...)
}
