// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Every IP address passes Admit, whatever its source: when a port asks for it, and for as long as the port has it. The table
// in package portaddr says which checks apply to which source.

var (
	ErrInStaticRange   = errors.New("it is in a static range")
	ErrGatewayOrServer = errors.New("it is the gateway's or the DHCP server's")
	errRecordsUnread   = errors.New("the records of adopted addresses have not been read")
)

// UnusableError says that no pod on a network can have an address.
type UnusableError struct {
	addr netip.Addr
	why  error
}

func (e UnusableError) Error() string { return fmt.Sprintf("no pod can have %s: %v", e.addr, e.why) }

// InUseError says that another port has an address, or is about to get it.
type InUseError struct {
	addr   netip.Addr
	Holder rowgroup.Key
}

func (e InUseError) Error() string {
	return fmt.Sprintf("%s is in use by pod %s (attachment %s)", e.addr, e.Holder.PodName(), e.Holder.NADKey())
}

// stillAllowedError says that a port in another zone has to give an address up, and that its controller has yet to change its row.
type stillAllowedError struct {
	addr   netip.Addr
	holder rowgroup.Key
	node   string
}

func (e stillAllowedError) Error() string {
	return fmt.Sprintf("pod %s (attachment %s) in another zone can still send from %s, so this pod waits until the controller for node %s has blocked that, or that pod has ended",
		e.holder.PodName(), e.holder.NADKey(), e.addr, e.node)
}

// Admit returns an error if a client can't have an address on a network.
func (arb *Arbiter) Admit(e input.Entry, network string, a portaddr.Address) error {
	if err := arb.networks.LayoutOfPort(e.Key).CheckAddress(a.Addr()); err != nil {
		return UnusableError{a.Addr(), err}
	}
	if err := arb.checkRivals(e, network, a); err != nil {
		return err
	}
	if a.YieldsTo(portaddr.AdoptionRecord) && arb.mayBeReserved(e, network, a.Addr()) {
		return errRecordsUnread
	}
	if holder, ok := arb.holderOfIP(e, network, a); ok {
		return InUseError{a.Addr(), holder}
	}
	if holder, ok := arb.formerHolderInOtherZone(e, network, a); ok {
		return stillAllowedError{a.Addr(), holder, arb.objects.Pods.Get(holder.PodName()).Node}
	}
	return nil
}

// checkRivals returns an error if something outranks a client's claim to an address. A range or record of another network
// takes no address from a port that has it, because it didn't apply to that port up to v0.4.0. Nor does the range
// of a void item, because a mistake must not harm a running workload.
func (arb *Arbiter) checkRivals(e input.Entry, network string, a portaddr.Address) error {
	sparesHolder, err := arb.findRival(e, network, a)
	if !sparesHolder {
		return err
	}
	if p, nic, ok := arb.objects.EntryOf(e.Key); ok && arb.hasIP(p, nic, a.Addr()) {
		return nil
	}
	return err
}

// findRival returns an error that describes the first of the rivals to which an address yields, or nil if there is none.
// sparesHolder means that it is the range of a void item, one from which the guest may adopt the address, or a range or record
// of another network on the segment.
func (arb *Arbiter) findRival(e input.Entry, network string, a portaddr.Address) (sparesHolder bool, err error) {
	ip := a.Addr()
	if a.YieldsTo(portaddr.AnyPort) {
		if holder, ok := arb.anyOtherPortWithIP(e.Key, network, ip); ok {
			return false, InUseError{ip, holder}
		}
	}
	yieldsToRanges := a.YieldsTo(portaddr.StaticRange) && e.IsVM && podnet.MACOf(ip).String() != e.MAC
	if yieldsToRanges && arb.ranges.ForAddress(network, ip).ContainsValid(ip) && !arb.awaitsAdoption(e, network, a) {
		return false, ErrInStaticRange
	}
	if a.YieldsTo(portaddr.AdoptionRecord) {
		if r := arb.recordAgainst(e, network, ip); r != nil && !admitsVirtualIP(r, e) {
			return r.Network != network, arb.CheckRecord(e, r)
		}
	}
	if a.YieldsTo(portaddr.GatewayOrServer) && arb.IsOthersGatewayOrServer(e, network, ip) {
		return false, ErrGatewayOrServer
	}
	if yieldsToRanges && arb.ranges.ForAddress(network, ip).Contains(ip) {
		return true, ErrInStaticRange
	}
	if a.YieldsTo(portaddr.NeighborRange) && (ip.Is4() || yieldsToRanges) && arb.ranges.IsReservedOnSegment(network, ip) {
		return true, ErrInStaticRange
	}
	return false, nil
}

// awaitsAdoption reports whether a guest's dynamic address is in a range that is open to it, and its claim is not rejected.
func (arb *Arbiter) awaitsAdoption(e input.Entry, network string, a portaddr.Address) bool {
	rejects := func(r podnet.RejectedClaim) bool { return r.Addr == a.Addr() }
	if a.Source != portaddr.DynamicIPv6 || e.Adoption != nil && slices.ContainsFunc(e.Adoption.Rejected, rejects) {
		return false
	}
	namespace := e.Key.Namespace()
	_, err := arb.ranges.ForNamespace(network, namespace).Adoptable(namespace, a.Addr())
	return err == nil
}

// AllowedAddresses returns those of a client's addresses that its port may use, and the problems with the rest. If two ports
// want the same address, only one gets it, and both pods get a problem. clientTaken means that another port holds the DHCP
// client identifier. The client then gets no leased address, because the lease belongs to that other port.
func (arb *Arbiter) AllowedAddresses(e input.Entry, network string) (allowed portaddr.List, problems []problem.Problem, clientTaken bool) {
	problems = arb.clientIDProblems(e, network)
	clientTaken = len(problems) > 0
	ipv4, ipv6 := arb.networks.PortHasIPv4(e, network), arb.networks.PortHasIPv6(e, network)
	for _, a := range e.ClientAddresses() {
		ip := a.Addr()
		if !a.IsUsed() || clientTaken && (a.FollowsLease() || !e.IsVM) || ip.Is4() && !ipv4 || ip.Is6() && !ipv6 || arb.hasFailedOver(e, network, ip) {
			continue
		}
		if err := arb.Admit(e, network, a); err != nil {
			problems = append(problems, arb.rejectionProblems(e, network, ip, err)...)
			continue
		}
		allowed = append(allowed, a)
		problems = append(problems, arb.contestProblems(e, network, ip)...)
	}
	return allowed, problems, clientTaken
}

// AllowedOnPort returns the addresses that a port and its present stations may use, in whichever zone it is.
func (arb *Arbiter) AllowedOnPort(p *input.Pod, e input.Entry, network string) portaddr.List {
	allowed, _, _ := arb.AllowedAddresses(e, network)
	stations, _ := arb.AdmitStations(p, e, network, false)
	for _, s := range stations {
		if len(s.Addrs) > 0 {
			allowed = append(allowed, s.Entry.ClientAddresses()...)
		}
	}
	return slices.DeleteFunc(allowed, func(a portaddr.Address) bool { return arb.isRejectedByItsZone(p, e, a.Addr()) })
}

// rejectionProblems returns what to report about an error of Admit for an address that a client uses.
func (arb *Arbiter) rejectionProblems(e input.Entry, network string, ip netip.Addr, err error) []problem.Problem {
	prefix := fmt.Sprintf("OVN doesn't let this pod use address %s on network %q", ip, network)
	out := problem.New(object.Pod(e.Key.PodName()), podevent.AddressInUse, fmt.Sprintf("%s: %v", prefix, err))
	out.Fact = podevent.Fact{Attachment: e.Key.NADKey(), Address: ip}
	var inUse InUseError
	var unusable UnusableError
	var stillAllowed stillAllowedError
	switch {
	case errors.As(err, &inUse) && arb.sharesLease(e, inUse.Holder, ip) && !arb.hasExpiredLease(inUse.Holder, ip):
		return []problem.Problem{clientIDInUse(e, network, inUse.Holder)}
	case errors.As(err, &inUse):
		// Node daemons parse this message if its Event has no facts: see podevent's text.go.
		out.Message = fmt.Sprintf("address %s on network %q is in use by pod %s (attachment %s): OVN doesn't let this pod use it",
			ip, network, inUse.Holder.PodName(), inUse.Holder.NADKey())
		out.Fact.Holder = AsHolder(inUse.Holder)
	case errors.As(err, &stillAllowed):
		// The facts name no address, because the node would decline it, and the server would then withhold it from its new owner.
		out.Reason = podevent.AddressHeldInOtherZone
		out.Fact = podevent.Fact{Attachment: e.Key.NADKey(), Holder: AsHolder(stillAllowed.holder)}
	case errors.As(err, &unusable):
		out.Message = fmt.Sprintf("%s: %v", prefix, unusable.why)
		if _, ofNode := errors.AsType[input.NodeAddressError](unusable.why); !ofNode {
			return []problem.Problem{problem.New(out.Object, podevent.AddressRefused, out.Message)}
		}
		out.Reserved = ip.String() // a node's address counts as in use, so that an ADD declines its lease and gets another
	case errors.Is(err, ErrInStaticRange):
		out.Reason = podevent.AddressRefused
		out.Message = fmt.Sprintf("network %q: the guest uses %s, which is in a static range and was not granted to it: OVN doesn't let it use the address", network, ip)
		out.Advisory = slices.ContainsFunc(e.ClientAddresses().Own(), func(other portaddr.Address) bool {
			return other.Addr().IsGlobalUnicast() && arb.checkRivals(e, network, other) == nil
		})
	case errors.Is(err, errRecordsUnread):
		if arb.adopted.ReadErr == nil {
			return nil
		}
		message := fmt.Sprintf("%s yet, because the records of adopted addresses can't be read: %v", prefix, arb.adopted.ReadErr)
		out = problem.New(out.Object, podevent.AdoptionNotRecorded, message)
	}
	return []problem.Problem{out}
}

// contestProblems returns a problem if another port wants an IP address that a client may use.
func (arb *Arbiter) contestProblems(e input.Entry, network string, ip netip.Addr) []problem.Problem {
	if arb.ports.ByIP.HasOnly(ip.String(), e.Key) {
		return nil
	}
	other, ok := arb.otherUserOfIP(e, network, ip)
	if !ok {
		return nil
	}
	return []problem.Problem{problem.New(object.Pod(e.Key.PodName()), podevent.AddressContested, fmt.Sprintf(
		"address %s on network %q is also claimed by pod %s (attachment %s): this pod keeps it", ip, network, other.PodName(), other.NADKey()))}
}

// AsHolder names a port in the facts of another port's problem.
func AsHolder(k rowgroup.Key) podevent.Holder {
	return podevent.Holder{Namespace: k.Namespace(), Pod: k.Pod(), Attachment: k.NADKey()}
}

// IsOthersGatewayOrServer reports whether an address is that of a gateway or DHCP server on an attachment's segment, other
// than one that the attachment itself may be.
func (arb *Arbiter) IsOthersGatewayOrServer(e input.Entry, network string, a netip.Addr) bool {
	isOthers := arb.IsGateway(e.Key, network, a) || arb.isNamedOnSegment(arb.ports.NADsByServer, e.Key, network, a) && !arb.mayBeServer(e, network, a)
	return isOthers && !arb.ranges.ForNamespace(network, e.Key.Namespace()).ForRequest(e.Key.Namespace(), e.Static).GivesGateway(a)
}

// isGatewayOrServer reports whether an address is that of any gateway or DHCP server on a port's segment.
func (arb *Arbiter) isGatewayOrServer(k rowgroup.Key, network string, a netip.Addr) bool {
	return arb.IsGateway(k, network, a) || arb.isNamedOnSegment(arb.ports.NADsByServer, k, network, a)
}

// IsGateway reports whether an address is that of a gateway on a port's segment, or of the server to which it relays.
func (arb *Arbiter) IsGateway(k rowgroup.Key, network string, a netip.Addr) bool {
	return arb.isNamedOnSegment(arb.ports.NADsByGateway, k, network, a) || slices.Contains(arb.networks.LayoutOfPort(k).GatewayAndServer(), a)
}

// isNamedOnSegment reports whether an index maps an address to a NAD on a port's segment.
func (arb *Arbiter) isNamedOnSegment(nads derivation.Index[string], k rowgroup.Key, network string, a netip.Addr) bool {
	for nad := range nads.Get(a.String()) {
		if nad == k.NAD() || arb.networks.ShareSegment(network, arb.networks.NADs.Get(nad).Network) {
			return true
		}
	}
	return false
}

// mayBeServer reports whether a guest may adopt the address of a DHCP server. The role isn't enough, because a wide range
// may contain the site's own server, which answers no probe while it is down. So the namespace must have the address
// already, or a range of only this address.
func (arb *Arbiter) mayBeServer(e input.Entry, network string, a netip.Addr) bool {
	if !e.Static.Privileges().HasRole(podnet.RoleDHCPServer) {
		return false
	}
	ranges := arb.ranges.ForNamespace(network, e.Key.Namespace()).ForRequest(e.Key.Namespace(), e.Static)
	if record := arb.adopted.Get(network, a); record == nil || record.Namespace != e.Key.Namespace() {
		ranges = slices.DeleteFunc(slices.Clone(ranges), func(r staticrange.Range) bool { return r.First != r.Last })
	}
	_, err := ranges.Adoptable(e.Key.Namespace(), a)
	return err == nil
}
