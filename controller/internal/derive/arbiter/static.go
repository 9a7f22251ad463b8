// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A CNI ADD requests static addresses and virtual IPs in the pod's annotation entry, and waits until the controller of
// its zone has written the answer there: a grant or a rejection. From then on only the annotation counts. A grant gives
// the pod the same right to an address as a lease does (see arbiter.go). All zones see it, and it survives a change of
// the static ranges, so a mistake in the ranges doesn't disconnect running pods.

// maxVirtualIPSharers is how many pods can share a virtual IP. The number is limited because a pod that joins or
// leaves causes all of them to be derived again.
const maxVirtualIPSharers = 32

// AnswerStaticRequest returns the edit of a pod's annotation that grants or rejects an attachment's request for static
// addresses and virtual IPs. It returns nil if there is nothing to answer.
func (arb *Arbiter) AnswerStaticRequest(k rowgroup.Key, p *input.Pod, e input.Entry, network string) derived.EntryEdit {
	if e.Static == nil || e.Static.Refusal != "" {
		return nil
	}
	if e.Static.Granted() {
		if err := arb.checkNotGrantedTwice(e, network); err != nil {
			return staticAnswerEdit(e.Static, nil, err)
		}
		return nil
	}
	source, migrating := arb.networks.MigrationSource(p, e)
	if migrating && source.Key.Namespace() == k.Namespace() && source.Static.Granted() && source.Static.SameRequest(e.Static) {
		return staticAnswerEdit(e.Static, source.Static.Grant, nil)
	}
	if arb.awaitsAdoptions(e, network) {
		return nil
	}
	grant, err := arb.ranges.GrantRequest(network, k.Namespace(), e.Static)
	if err != nil && arb.ranges.Propose(network, k.Namespace(), e.Static) != nil {
		err = fmt.Errorf("%w%s", err, finding.SeeTraceForGrant)
	}
	for _, a := range e.ClientAddresses().Where(input.AwaitsStaticGrant) {
		if err != nil {
			break
		}
		err = cmp.Or(arb.checkSharerLimit(e, a.Addr()), arb.Admit(e, network, a))
	}
	if err == nil && grant.Appliance != nil {
		err = arb.fitPrivileges(k, p, e, network, grant.Appliance)
	}
	if err == nil && grant.Appliance != nil && grant.Appliance.HasRole(podnet.RoleGateway) {
		err = arb.checkVirtualGateways(e, network)
	}
	return staticAnswerEdit(e.Static, grant, err)
}

// checkVirtualGateways returns an error if an attachment with the role Gateway requests a gateway that the role doesn't
// give it as a virtual IP. The node can't check that, because it knows only the role.
func (arb *Arbiter) checkVirtualGateways(e input.Entry, network string) error {
	ranges := arb.ranges.ForNamespace(network, e.Key.Namespace()).ForGateway(e.Key.Namespace())
	for _, a := range e.Static.Virtual {
		if !ranges.GivesGateway(a) && arb.isNamedOnSegment(arb.ports.NADsByGateway, e.Key, network, a) {
			return fmt.Errorf("virtual IP %s is the gateway of other workloads: choose another address, or have it named as a gateway in the grant with the role Gateway", a)
		}
	}
	return nil
}

// awaitsAdoptions reports whether an entry requests an address that a stopped VM may have adopted, while the records of
// adopted addresses haven't been read.
func (arb *Arbiter) awaitsAdoptions(e input.Entry, network string) bool {
	return !arb.adopted.Synced && slices.ContainsFunc(e.ClientAddresses(), func(a portaddr.Address) bool {
		return input.AwaitsStaticGrant(a) && arb.dependsOnRecords(network, a.Addr())
	})
}

func staticAnswerEdit(request *podnet.Static, grant *podnet.Grant, refusal error) derived.EntryEdit {
	answer := request.Request()
	if refusal != nil {
		answer.Refusal = plaintext.Line(refusal.Error())
	} else {
		answer.Grant = grant
	}
	return func(e *podnet.Entry) {
		if e.Static.SameRequest(request) { // otherwise a newer sandbox has replaced the request
			e.Static = answer
		}
	}
}

// checkSharerLimit returns an error if no further pod can share a virtual IP.
func (arb *Arbiter) checkSharerLimit(e input.Entry, a netip.Addr) error {
	if sharers := len(arb.portsSharingVirtualIP(e, a)); sharers >= maxVirtualIPSharers {
		return fmt.Errorf("%d pods share the virtual IP %s already, which is the limit", sharers, a)
	}
	return nil
}

// checkNotGrantedTwice returns an error if a static address was granted to two pods that asked at the same moment, and the
// other pod has the stronger claim. The CNI ADD reads the controller's answer in the pod's annotation once more before
// it gets an address, but not afterwards, so a grant can be revoked only until then.
func (arb *Arbiter) checkNotGrantedTwice(e input.Entry, network string) error {
	if e.State != "" {
		return nil
	}
	for _, a := range e.ClientAddresses() {
		if !a.HasGrant() || a.Source == portaddr.Adopted {
			continue
		}
		err := arb.Admit(e, network, a)
		_, unusable := errors.AsType[UnusableError](err)
		if err != nil && !unusable && !errors.Is(err, errRecordsUnread) {
			return err
		}
	}
	return nil
}

// portsSharingVirtualIP returns the other ports on an attachment's segment that may use a virtual IP and share it with
// that attachment.
func (arb *Arbiter) portsSharingVirtualIP(e input.Entry, a netip.Addr) (members []rowgroup.Key) {
	if !e.SharesVirtualIP(e, a) {
		return nil
	}
	for other := range arb.ports.ByIP.Get(a.String()) {
		_, theirs, ok := arb.objects.EntryOf(other)
		if ok && other != e.Key && theirs.Static.Granted() && e.SharesVirtualIP(theirs, a) && arb.networks.IsOnSegmentOf(other, arb.networks.NetworkOfPort(e.Key)) {
			members = append(members, other)
		}
	}
	return members
}

// sharingPortHasVirtualIP reports whether another port that shares a virtual IP with an attachment already has that
// address. If one of the sharing ports has it, all of them count as having it.
func (arb *Arbiter) sharingPortHasVirtualIP(e input.Entry, a netip.Addr) bool {
	return slices.ContainsFunc(arb.portsSharingVirtualIP(e, a), func(member rowgroup.Key) bool {
		p, theirs, _ := arb.objects.EntryOf(member)
		return arb.portHasIP(p, theirs, a) && !arb.objects.IsTerminatingOnDeadNode(member)
	})
}

// StaticRangeProblems returns the mismatches between an attachment's addresses and the ranges that its network reserves
// for static addresses.
func (arb *Arbiter) StaticRangeProblems(k rowgroup.Key, e input.Entry, network string) []problem.Problem {
	var problems []problem.Problem
	report := func(reason, format string, args ...any) {
		problems = append(problems, problem.New(object.Pod(k.PodName()), reason, fmt.Sprintf("network %q: ", network)+fmt.Sprintf(format, args...)))
	}
	for _, address := range e.ClientAddresses().Own() {
		switch a := address.Addr(); {
		case address.HasGrant(), !arb.ranges.ForAddress(network, a).Contains(a), slices.Contains(e.Static.All(), a):
		case errors.Is(arb.checkRivals(e, network, address), ErrInStaticRange): // AllowedAddresses reports it
		case e.IsVM && arb.awaitsAdoption(e, network, address):
		default:
			report(podevent.StaticRangeMismatch, "the pod has %s without a grant, and keeps it; a static range must not overlap the DHCP server's pool", a)
		}
	}
	if err := arb.adopted.ReadErr; err != nil && arb.awaitsAdoptions(e, network) {
		report(podevent.AdoptionNotRecorded, "the request for static addresses waits, because the records of adopted addresses can't be read: %v", err)
	}
	if !e.Static.Granted() {
		return problems
	}
	if _, err := arb.ranges.GrantRequest(network, k.Namespace(), e.Static); err != nil {
		report(podevent.StaticRangeMismatch, "the pod keeps what it was granted, but its next start will fail: %v", err)
		return problems
	}
	if err := arb.checkStillPrivileged(k, e, network); err != nil {
		report(podevent.StaticRangeMismatch, "the pod keeps its privileges only until its next start: %v", err)
		return problems
	}
	if subnet, found := unnamedSubnet(e); found {
		report(podevent.StaticRangeMismatch, "the router has an address in %s, but the static ranges named only the subnets %v when it started; "+
			"subnet must be the network's own, not one behind the router: have a cluster administrator name each subnet of the network, and restart the pod",
			subnet, e.Static.Privileges().OnLink)
	}
	return problems
}

// fitPrivileges checks the privileges that the ranges allow a request against the attachment and the other ports. If the
// request is for all privileges, it removes from grant those that the attachment can't use.
func (arb *Arbiter) fitPrivileges(k rowgroup.Key, p *input.Pod, e input.Entry, network string, grant *podnet.ApplianceGrant) error {
	var stationsErr error
	if grant.Stations > 0 {
		stationsErr = arb.checkCanHaveStations(k, p, e)
	}
	if stationsErr != nil && e.Static.Appliance.All {
		grant.Stations, stationsErr = 0, nil
	}
	return cmp.Or(stationsErr, arb.checkVirtualMACsFree(k, network, grant.VirtualMACs))
}

// checkStillPrivileged returns an error if the ranges no longer allow a privilege that an attachment has.
func (arb *Arbiter) checkStillPrivileged(k rowgroup.Key, e input.Entry, network string) error {
	has := e.Static.Privileges().Privileges
	if has.IsEmpty() {
		return nil
	}
	request := e.Static.Request()
	request.Appliance = &podnet.Appliance{Privileges: has}
	_, err := arb.ranges.GrantRequest(network, k.Namespace(), request)
	return err
}

// unnamedSubnet returns the subnet of an address of a router if the administrator has not named it, although prefixes of its
// family are routed.
func unnamedSubnet(e input.Entry) (subnet netip.Prefix, found bool) {
	grant := e.Static.Privileges()
	for _, p := range e.Addrs {
		a := p.Addr()
		routesFamily := slices.ContainsFunc(grant.RoutedPrefixes, func(routed netip.Prefix) bool { return routed.Addr().Is4() == a.Is4() })
		if routesFamily && a.IsGlobalUnicast() && !podnet.PrefixesCover(grant.OnLink, netip.PrefixFrom(a, a.BitLen())) {
			return podnet.SubnetOf(p), true
		}
	}
	return netip.Prefix{}, false
}

// checkVirtualMACsFree returns an error if a node or a port keeps port k from using one of these virtual MAC addresses.
func (arb *Arbiter) checkVirtualMACsFree(k rowgroup.Key, network string, macs []string) error {
	for _, mac := range macs {
		if err := arb.networks.LayoutOfPort(k).CheckMAC(mac); err != nil {
			return fmt.Errorf("virtual MAC address %s is in use: %w", mac, err)
		}
		isOwnOf := func(port rowgroup.Key) bool { return arb.alreadyUsesMAC(port, mac) }
		if isOwnOf(k) {
			return fmt.Errorf("virtual MAC address %s is the attachment's own MAC address", mac)
		}
		holder, taken := arb.firstConflictingPort(k, network, arb.ports.ByMAC.Get(mac), isOwnOf)
		if !taken {
			// The grant may have moved to this namespace while the members in the previous one still run.
			holder, taken = arb.firstConflictingPort(k, network, arb.ports.ByVirtualMAC.Get(mac), func(other rowgroup.Key) bool {
				return other.Namespace() != k.Namespace() && arb.stillHasGrant(other)
			})
		}
		if taken {
			return fmt.Errorf("virtual MAC address %s is in use by pod %s (attachment %s)", mac, holder.PodName(), holder.NADKey())
		}
	}
	return nil
}

// CheckNotVirtualMAC returns an error if a new port asks for a granted virtual MAC address as its own. OVN would then send
// all frames for the address to that port, and none to the members. A port that had the address before the grant keeps it.
func (arb *Arbiter) CheckNotVirtualMAC(k rowgroup.Key, mac, network string) error {
	hw, _ := net.ParseMAC(mac) // input.ParsePod has checked it
	if !podnet.IsVirtualMAC(hw) || arb.alreadyUsesMAC(k, mac) {
		return nil
	}
	if owners := arb.ranges.Outline(network).MACOwners[mac]; len(owners) > 0 {
		return fmt.Errorf("it is granted to namespace %s %s", owners[0], podevent.AsVirtualMAC)
	}
	if member, found := arb.firstConflictingPort(k, network, arb.ports.ByVirtualMAC.Get(mac), arb.stillHasGrant); found {
		return fmt.Errorf("pod %s (attachment %s) has it %s", member.PodName(), member.NADKey(), podevent.AsVirtualMAC)
	}
	return nil
}

// alreadyUsesMAC reports whether a port has a MAC address as its own, or had it when its row was lost.
func (arb *Arbiter) alreadyUsesMAC(k rowgroup.Key, mac string) bool {
	claim := arb.claimOfMAC(k, mac)
	return !claim.weak && (claim.has || claim.wants && claim.hadLease)
}

// stillHasGrant reports whether the pod of a port in the index ByVirtualMAC may still use its grant.
func (arb *Arbiter) stillHasGrant(k rowgroup.Key) bool {
	_, _, ok := arb.objects.EntryOf(k)
	return ok && !arb.objects.IsTerminatingOnDeadNode(k)
}

// CheckGrantable returns an error if an attachment's request would be rejected even after a further grant for it.
func (arb *Arbiter) CheckGrantable(p *input.Pod, e input.Entry, network string, request *podnet.Static) error {
	e.Static = request
	for _, a := range request.Virtual {
		if arb.IsOthersGatewayOrServer(e, network, a) {
			return UnusableError{a, ErrGatewayOrServer}
		}
		if err := cmp.Or(arb.checkSharerLimit(e, a), arb.Admit(e, network, portaddr.Request(portaddr.Virtual, a))); err != nil {
			return err
		}
	}
	if request.Appliance != nil {
		if err := arb.fitPrivileges(e.Key, p, e, network, &podnet.ApplianceGrant{Privileges: request.Appliance.Privileges}); err != nil {
			return err
		}
	}
	return arb.ranges.CheckProposable(network, e.Key.Namespace(), request, granttext.SubnetsOf(e.Addrs))
}
