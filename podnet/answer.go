// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// Answer is what OVN tells the guest of a virtual machine besides its address and
// gateway, which are in the entry. It is empty while there is no lease.
type Answer struct {
	// LeaseTime is the lease time that OVN gives the guest in each answer, in seconds. It is 0 while the site's server
	// refuses the address, and OVN then doesn't answer.
	LeaseTime int `json:"lease_time,omitempty"`
	// Routes have the next hop 0.0.0.0 for destinations on the link (RFC 3442).
	Routes []Route      `json:"routes,omitempty"`
	DNS    []netip.Addr `json:"dns,omitempty"`
	Domain string       `json:"domain,omitempty"`
	Search []string     `json:"search,omitempty"`
	NTP    []netip.Addr `json:"ntp,omitempty"`
	MTU    int          `json:"mtu,omitempty"`
}

// AnsweringServer and AnsweringMAC are OVN's own addresses in its answers to guests. No
// site's server can have this link-local address.
const (
	AnsweringServer = "169.254.67.67"
	AnsweringMAC    = "0a:58:a9:fe:43:43"
)

// Limits of an Answer. A DHCP option has at most 255 bytes, and OVN doesn't check
// whether a value fits.
const (
	// MaxAnswerAddrs is the greatest number of addresses in an option.
	MaxAnswerAddrs = limit.DNSServers
	// MaxAnswerRoutes is the greatest number of routes in option 121 besides the default route, at nine bytes each.
	MaxAnswerRoutes = 27
	// MaxAnswerSearch is the greatest length of all names in the search list together, as encoded.
	MaxAnswerSearch = 200
	// MaxAnswerLeaseTime is the longest lease time that a guest can get.
	MaxAnswerLeaseTime = 24 * time.Hour
)

// domainName matches names that OVN's parser and every guest's resolver accept.
var domainName = regexp.MustCompile(`^([A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?\.)*[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$`)

// answerMargin is for OVN to learn that it is to stop answering, and for clocks that differ.
const answerMargin = 30 * time.Second

// End returns until when a lease that OVN gives the guest ends before the
// node's, which ends at expires. A short lease has a smaller margin, which leaves the node time to renew.
func (a *Answer) End(expires time.Time) time.Time {
	lease := time.Duration(a.LeaseTime) * time.Second
	return expires.Add(-lease - min(answerMargin, lease/4))
}

// Equal reports whether two answers say the same. Either may be nil, which equals only nil.
func (a *Answer) Equal(other *Answer) bool {
	if a == nil || other == nil {
		return a == other
	}
	return a.LeaseTime == other.LeaseTime && slices.Equal(a.Routes, other.Routes) && slices.Equal(a.DNS, other.DNS) &&
		a.Domain == other.Domain && slices.Equal(a.Search, other.Search) && slices.Equal(a.NTP, other.NTP) && a.MTU == other.MTU
}

// check returns an error if OVN can't answer with a. The annotation can't be trusted:
// its values go into expressions that ovn-northd and ovn-controller parse.
func (a *Answer) check() error {
	if a == nil {
		return nil
	}
	search := 0
	for _, name := range a.Search {
		search += len(name) + 2
	}
	isName := func(s string) bool { return len(s) <= 253 && domainName.MatchString(s) }
	isHost := func(a netip.Addr) bool { return a.Is4() && isAssignable(a) }
	isRoute := func(r Route) bool { return r.Dest.Addr().Is4() && r.Dest.IsValid() && r.NextHop.Is4() }
	for _, f := range []struct {
		name  string
		value any
		valid bool
	}{
		{"lease_time", a.LeaseTime, a.LeaseTime >= 0 && a.LeaseTime <= int(MaxAnswerLeaseTime/time.Second)},
		{"routes", a.Routes, len(a.Routes) <= MaxAnswerRoutes && all(a.Routes, isRoute)},
		{"dns", a.DNS, len(a.DNS) <= MaxAnswerAddrs && all(a.DNS, isHost)},
		{"domain", a.Domain, a.Domain == "" || isName(a.Domain)},
		{"search", a.Search, search <= MaxAnswerSearch && all(a.Search, isName)},
		{"ntp", a.NTP, len(a.NTP) <= MaxAnswerAddrs && all(a.NTP, isHost)},
		{"mtu", a.MTU, a.MTU == 0 || a.MTU >= minMTU && a.MTU <= maxLinkMTU},
	} {
		if !f.valid {
			return fmt.Errorf("%s: %v: OVN can't send this to a guest", f.name, f.value)
		}
	}
	return nil
}

func all[T any](values []T, valid func(T) bool) bool {
	return !slices.ContainsFunc(values, func(v T) bool { return !valid(v) })
}

// ovnCanSendOption reports whether OVN passes a DHCP option of the site's server on to guests.
func ovnCanSendOption(code uint8) bool {
	const (
		mask, router, dns, domain, mtu, static, ntp = 1, 3, 6, 15, 26, 33, 42
		leaseTime, t1, t2, search, routes, routesMS = 51, 58, 59, 119, 121, 249
	)
	return slices.Contains([]uint8{mask, router, dns, domain, mtu, static, ntp, leaseTime, t1, t2, search, routes, routesMS}, code)
}
