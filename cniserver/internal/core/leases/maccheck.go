// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// hostsTTL is how long the gateways and servers that were found on a physical network are cached.
	hostsTTL = time.Minute
	// maxHosts is how many gateways and servers are resolved by ARP, since a lease can name hundreds.
	maxHosts = 16
)

// roleGateway is the role of a lease's default router.
const roleGateway = "gateway"

// infrastructureHost is a gateway, router or server on a physical network, on which the other hosts depend.
type infrastructureHost struct {
	role string
	addr netip.Addr
	mac  net.HardwareAddr
}

// MACChecker finds out which MAC addresses pods must not have, because they belong to a gateway or server on a physical
// network.
type MACChecker struct {
	pods   *podapi.Reader
	links  links.Opener
	prober *probe.Prober
	leases *Manager
	node   string
	locks  keylock.Locks // by network
	known  sync.Map      // by search, hostSnapshot
	served sync.Map      // by segment, the last dhcp.Lease or offer that a search has read
}

// NewMACChecker returns a MACChecker that asks from the bridges of the named node.
func NewMACChecker(pods *podapi.Reader, opener links.Opener, prober *probe.Prober, leases *Manager, node string) *MACChecker {
	return &MACChecker{pods: pods, links: opener, prober: prober, leases: leases, node: node}
}

// hostSearch specifies on which segment and with which IP family to look for gateways and servers.
type hostSearch struct {
	on   state.Segment
	ipv6 bool
	// staticOnly says that the segment has no DHCPv4 server to ask.
	staticOnly bool
	// unasked marks a search in which an earlier lease takes the place of an offer. Its result serves only such searches.
	unasked bool
	// background marks a search that is repeated periodically. Such a search doesn't read all pods of the cluster.
	background bool
}

// hostSnapshot lists the gateways and servers that were found on a network at a certain time.
type hostSnapshot struct {
	at    time.Time
	hosts []infrastructureHost
	// partial means that no lease of the network was known, so the list of hosts may be incomplete.
	partial bool
	// silentGateway means that a lease names a gateway which didn't answer.
	silentGateway bool
}

// Check rejects a MAC address that the gateway, the DHCP server or another host of the physical network has: with the
// pod's first frame that host would become unreachable for all others. An address that derives from the pod's name is
// unique, and needs no check. Nor does that of a guest which migrates from a pod in this cluster: it was checked there.
// On an overlay the controller knows all hosts, and rejects their addresses. If the gateway can't be found now,
// Recheck checks the address later. The same holds for the virtual MAC addresses, once the controller has granted them.
func (s *MACChecker) Check(ctx context.Context, a *state.Add) error {
	on := a.Segment()
	if on.IsRouted() || s.pods.HasDerivedMAC(a.Attachment) && len(a.VirtualMACs()) == 0 {
		return nil
	}
	if a.Guest.SourcePod != "" {
		a.MACUnchecked = (a.LeasesIPv4() || a.GuestSetsIPv4()) && !a.Guest.Entry.Leased().IsValid() && !mayBeInfrastructure(a.Attachment)
		return nil
	}
	there, err := s.checkHosts(ctx, a, hostSearch{on: on, ipv6: !a.HasIPv4(), staticOnly: a.StaticOnly})
	if err != nil {
		return err
	}
	startsUnconfirmed := a.Offline || a.AddressKind() == state.GuestChosen
	a.MACUnchecked = (there.silentGateway || startsUnconfirmed && len(there.hosts) == 0) && !mayBeInfrastructure(a.Attachment)
	return s.checkIPv6Routers(ctx, a)
}

// mayBeInfrastructure reports whether a workload may itself be the server or router that Recheck would find.
// With IPv4, Recheck recognizes a workload that has a role by its addresses.
func mayBeInfrastructure(a state.Attachment) bool {
	if a.HasIPv4() {
		return a.AllowsDHCPServer()
	}
	return a.HasRole(podnet.RoleDHCPServer) || a.HasRole(podnet.RoleIPv6Router)
}

// checkHosts returns the hosts that a search finds, or an error if one of them has a MAC address of the attachment.
func (s *MACChecker) checkHosts(ctx context.Context, a *state.Add, where hostSearch) (hostSnapshot, error) {
	on := where.on
	lease := a.Lease
	if earlier, ok := s.leaseInPlaceOfOffer(a); ok && !where.ipv6 {
		lease = earlier
		where.unasked = true
	}
	unlock, err := s.locks.Lock(ctx, on.String(), nil)
	if err != nil {
		return hostSnapshot{}, err
	}
	defer unlock()
	known, _ := s.known.Load(where)
	there, _ := known.(hostSnapshot)
	hasMAC := func(x infrastructureHost) bool {
		return bytes.Equal(x.mac, a.HWAddr) || takesVirtualMACOf(a.Attachment, x)
	}
	if gateways := gatewaysAsLease(a.Attachment); !lease.Addr.IsValid() && gateways.Addr.IsValid() {
		lease = gateways // a guest that may be static doesn't wait for an offer
	}
	// If a cached host has the MAC address, search again: that host may have been an earlier instance of this pod. Also
	// search again if the list was incomplete and the pod now has a lease: a server that offers nothing to unknown
	// clients names the gateway and the servers only in that lease.
	if slices.ContainsFunc(there.hosts, hasMAC) || time.Since(there.at) >= hostsTTL || there.partial && lease.Addr.IsValid() {
		// A fabric may still answer for that instance. Once the pod has sent DHCP, unicasts to its MAC address reach no other host.
		mayBeGone := func(x infrastructureHost) bool {
			return hasMAC(x) && (!a.Lease.Addr.IsValid() || x.addr == a.Lease.Addr.Addr())
		}
		there, err = s.findHosts(ctx, where, lease, mayBeGone)
		if err != nil {
			return there, fmt.Errorf("find the MAC addresses of the gateway and the DHCP servers on %s: %w", on, err)
		}
		s.known.Store(where, there)
	}
	if i := slices.IndexFunc(there.hosts, hasMAC); i >= 0 {
		x := there.hosts[i]
		// Remedy: Give the pod or VM another MAC address.
		return there, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("pod %s/%s: MAC address %s is already in use on network %s by the %s, %s",
			a.Namespace, a.Pod, x.mac, a.Network, x.role, x.addr))
	}
	return there, nil
}

// findHosts looks for gateways and servers from the bridge of their physical network. lease is the pod's new lease, if it
// has one yet. mayBeGone selects the IPv4 hosts that count only if they also answer by unicast, and may be nil.
func (s *MACChecker) findHosts(ctx context.Context, where hostSearch, lease dhcp.Lease, mayBeGone func(infrastructureHost) bool) (c hostSnapshot, err error) {
	on := where.on
	// A tenant that exhausts the node's limit on its frame rate must not make the gateway look silent.
	ctx = framebudget.Persistent(framebudget.For(ctx, on.PhysicalNetwork, ""))
	own := podnet.DeriveMAC(s.pods.ClusterID(), s.node, on.PhysicalNetwork, fmt.Sprint(on.VLAN))
	err = s.links.NodeAccessTo(on).WithLink(ctx, own, func(link *dhcp.Link) (err error) {
		if where.ipv6 {
			c.hosts, err = findIPv6Hosts(ctx, link)
		} else {
			c, err = s.findIPv4Hosts(ctx, link, where, lease, mayBeGone)
		}
		return err
	})
	c.at = time.Now()
	return c, err
}

// findIPv4Hosts resolves the MAC addresses of the gateways and servers that are named in leases. It reads the pod's new
// lease and the leases that the node has on that network. If there is no new lease yet, it asks the DHCP server for an
// offer, and doesn't take it. If none of these names a host, it uses the leases of other nodes' pods. On a network without a server, static addresses
// and their gateways take the place of leases.
func (s *MACChecker) findIPv4Hosts(ctx context.Context, link *dhcp.Link, where hostSearch, lease dhcp.Lease, mayBeGone func(infrastructureHost) bool) (c hostSnapshot, err error) {
	own := link.HardwareAddr()
	leases := slices.Concat(s.leases.OnSegment(where.on), []dhcp.Lease{lease}, s.leases.adoptionGatewaysOn(where.on))
	if !lease.Addr.IsValid() && !where.staticOnly {
		leases = append(leases, probe.AskOffer(ctx, link, dhcp.Config{HardwareAddr: own}, probe.LongestOfferWait))
	}
	for _, named := range leases {
		if named.Server.IsValid() {
			s.served.Store(where.on, named)
		}
	}
	hosts := hostsNamedIn(leases)
	c.partial = len(hosts) == 0
	if c.partial && !where.background {
		leases, err = s.clusterLeases(ctx, where.staticOnly)
		if err != nil {
			return c, err
		}
		hosts = hostsNamedIn(leases)
	}
	for _, x := range hosts {
		x.mac, err = s.prober.Locate(ctx, (*rawlink.Link)(link), where.on, x.addr)
		if err == nil && mayBeGone != nil && mayBeGone(x) {
			err = probe.Confirm(ctx, (*rawlink.Link)(link), probe.Neighbor{Addr: x.addr, MAC: x.mac})
		}
		switch {
		case err == nil:
			c.hosts = append(c.hosts, x)
		case !errors.Is(err, neigh.ErrSilent):
			return c, err
		case x.role == roleGateway && !c.partial: // the gateways of other nodes' pods may be on other networks
			c.silentGateway = true
		}
	}
	return c, nil
}

// findIPv6Hosts returns the routers and the DHCPv6 server.
func findIPv6Hosts(ctx context.Context, link *dhcp.Link) (hosts []infrastructureHost, err error) {
	found, err := dhcp.Survey6(ctx, link)
	for _, x := range found {
		role := "DHCPv6 server"
		if x.Router {
			role = "router"
		}
		hosts = append(hosts, infrastructureHost{role: role, addr: x.Addr, mac: x.HardwareAddr})
	}
	return hosts, err
}

// clusterLeases returns the leases of all pods in the cluster. The annotations don't say on which physical network they
// are, but that does no harm: the gateways and servers of other networks don't answer ARP on this one. Waiting for it takes time, so a search on a network without a
// DHCP server considers only the entries of such networks.
func (s *MACChecker) clusterLeases(ctx context.Context, staticOnly bool) (leases []dhcp.Lease, err error) {
	pods, err := s.pods.ListAll(ctx)
	for _, pod := range pods {
		networks, _ := s.pods.Annotation().Networks(pod) // the controller reports what is unreadable
		for _, key := range networks.Keys() {
			if e, _, err := networks.Entry(key); err == nil && e.IPAMMode == podnet.IPAMTypeDHCP && (e.DHCP.StaticOnly || !staticOnly) {
				leases = append(leases, podapi.LeaseFromEntry(e, func(t time.Time) time.Time { return t }))
			}
		}
	}
	return leases, err
}

// hostsNamedIn returns the gateways, routers and servers that the leases name within their own subnets.
func hostsNamedIn(leases []dhcp.Lease) (out []infrastructureHost) {
	seen := map[netip.Addr]bool{}
	for _, lease := range leases {
		all := []infrastructureHost{{role: roleGateway, addr: lease.Gateway}, {role: "DHCP server", addr: lease.Server}}
		for _, r := range lease.Routes {
			all = append(all, infrastructureHost{role: "router", addr: r.Gateway})
		}
		for _, a := range lease.DNS {
			all = append(all, infrastructureHost{role: "DNS server", addr: a})
		}
		for _, x := range all {
			if x.addr.IsValid() && lease.Addr.Contains(x.addr) && !seen[x.addr] && len(out) < maxHosts {
				seen[x.addr] = true
				out = append(out, x)
			}
		}
	}
	return out
}

// MACResult is what Recheck has found out about an attachment's MAC address.
type MACResult struct {
	// UsedBy describes the host that has the same MAC address. It is empty if there is none.
	UsedBy string
	// MAC is the address that the host has: the attachment's own, or a virtual one.
	MAC string
	// Final says that the gateway and the servers are known now, so the check need not be repeated.
	Final bool
}

// Recheck searches a segment for its gateway and servers again, and compares their MAC addresses with those of the
// attachments that couldn't be checked during the ADD. It returns the results by attachment key.
func (s *MACChecker) Recheck(ctx context.Context, on state.Segment, unchecked []state.Attachment) (map[string]MACResult, error) {
	ipv6 := !slices.ContainsFunc(unchecked, state.Attachment.HasIPv4)
	staticOnly := !slices.ContainsFunc(unchecked, func(a state.Attachment) bool { return a.HasIPv4() && !a.StaticOnly })
	there, err := s.findHosts(ctx, hostSearch{on: on, ipv6: ipv6, staticOnly: staticOnly, background: true}, dhcp.Lease{}, nil)
	if err != nil {
		return nil, fmt.Errorf("find the MAC addresses of the gateway and the DHCP servers on %s: %w", on, err)
	}
	results := map[string]MACResult{}
	for _, a := range unchecked {
		result, err := s.hostWithMAC(ctx, a, there.hosts)
		if err != nil {
			return nil, err
		}
		result.Final = len(there.hosts) > 0 && !there.silentGateway
		results[a.Key()] = result
	}
	return results, nil
}

// hostWithMAC describes the host that has a MAC address of an attachment, if there is one. It skips the
// attachment itself, which is running by now and may be one of the hosts, such as the network's DNS server.
func (s *MACChecker) hostWithMAC(ctx context.Context, a state.Attachment, hosts []infrastructureHost) (MACResult, error) {
	for _, x := range hosts {
		found := MACResult{UsedBy: fmt.Sprintf("the %s, %s", x.role, x.addr), MAC: x.mac.String()}
		if takesVirtualMACOf(a, x) {
			return found, nil
		}
		if x.mac.String() != a.MAC || slices.Contains(a.Static.All(), x.addr) {
			continue
		}
		pod, err := s.pods.PodOf(ctx, a)
		if pod == nil {
			return MACResult{}, err
		}
		e, _, _ := s.pods.Annotation().Entry(pod, a.NADKey) // an unreadable entry has no address
		if !slices.ContainsFunc(e.AllAddrs(), func(p netip.Prefix) bool { return p.Addr() == x.addr }) {
			return found, nil
		}
	}
	return MACResult{}, nil
}

// CheckStation compares the MAC address of a station behind an attachment with those of the gateway and the servers. own is
// the station's address, if it has one: it may be one of these hosts itself.
func (s *MACChecker) CheckStation(ctx context.Context, a state.Attachment, mac string, own netip.Addr) (MACResult, error) {
	where := hostSearch{on: a.Segment()}
	unlock, err := s.locks.Lock(ctx, where.on.String(), nil)
	if err != nil {
		return MACResult{}, err
	}
	defer unlock()
	known, _ := s.known.Load(where)
	there, _ := known.(hostSnapshot)
	hasMAC := func(x infrastructureHost) bool { return x.mac.String() == mac && x.addr != own }
	// A cached host is not searched for again as in Check, since a guest could cause any number of searches.
	if time.Since(there.at) >= hostsTTL {
		lease, _ := s.leases.Get(a)
		there, err = s.findHosts(ctx, where, lease, nil)
		if err != nil {
			return MACResult{}, fmt.Errorf("find the MAC addresses of the gateway and the DHCP servers on %s: %w", where.on, err)
		}
		s.known.Store(where, there)
	}
	result := MACResult{Final: len(there.hosts) > 0 && !there.silentGateway && !there.partial}
	if i := slices.IndexFunc(there.hosts, hasMAC); i >= 0 {
		result.UsedBy = fmt.Sprintf("the %s, %s", there.hosts[i].role, there.hosts[i].addr)
	}
	return result, nil
}

// vrrpOverIPv6 is the fifth byte of the virtual MAC addresses of VRRP over IPv6 (RFC 9568, 7.3).
const vrrpOverIPv6 = 2

// takesVirtualMACOf reports whether an attachment could take a host's traffic with one of its virtual MAC addresses. It
// can't if the host is its own group of members, which may be the network's gateway.
func takesVirtualMACOf(a state.Attachment, x infrastructureHost) bool {
	if !slices.Contains(a.Static.Privileges().VirtualMACs, x.mac.String()) {
		return false
	}
	// An IPv6 router is known only by its link-local address, which can't be a virtual IP.
	mayBeThisRouter := x.addr.Is6() && a.HasRole(podnet.RoleIPv6Router)
	return !slices.Contains(a.Static.VirtualIPs(), x.addr) && !mayBeThisRouter
}

// checkIPv6Routers rejects a virtual MAC address that an IPv6 router has. It is for an attachment with IPv4, for which
// Check otherwise finds only the hosts that leases name.
func (s *MACChecker) checkIPv6Routers(ctx context.Context, a *state.Add) error {
	isForIPv6 := func(mac net.HardwareAddr) bool { return mac[4] == vrrpOverIPv6 }
	if !a.HasIPv4() || !slices.ContainsFunc(a.VirtualMACs(), isForIPv6) {
		return nil
	}
	_, err := s.checkHosts(ctx, a, hostSearch{on: a.Segment(), ipv6: true})
	return err
}
