// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package status says how the attachments of pods stand. It uses only what every reader of pods may know.
package status

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Attachment is one interface of a pod on a network with DHCP. docs/reference/status.schema.json describes it.
type Attachment struct {
	Namespace string `json:"namespace"`
	Pod       string `json:"pod"`
	Node      string `json:"node,omitempty"`
	// VM is the virtual machine in the pod. Its guest then has the address.
	VM string `json:"vm,omitempty"`
	// Network is the NAD key.
	Network string `json:"network"`
	MAC     string `json:"mac,omitempty"`
	// Address includes the length of its subnet. It is empty while there is none.
	Address string `json:"address,omitempty"`
	// IPv6 are the IPv6 addresses, in the same form.
	IPv6 []string `json:"ipv6,omitempty"`
	// IPv6Only says that the attachment has no IPv4. Lease then says whether it has an IPv6 address.
	IPv6Only bool `json:"ipv6Only,omitempty"`
	// StaticOnly says that the network had no DHCPv4 server at the ADD. Lease then says whether there is an IPv4 address.
	StaticOnly bool `json:"staticOnly,omitempty"`
	// Static are those of the addresses that are from a static range and not leased, without a length.
	Static []string `json:"static,omitempty"`
	// Adopted are the addresses that the guest has taken from a static range by using them, with the length of their
	// subnet. Without a lease, the first one of IPv4 is also Address. Those of IPv6 are also in IPv6.
	Adopted []string `json:"adopted,omitempty"`
	// Claimed are addresses that the guest uses, and that the controller has neither granted nor rejected yet.
	Claimed []string `json:"claimed,omitempty"`
	// VirtualMACs are the virtual MAC addresses that go with VirtualIPs.
	VirtualMACs []string `json:"virtualMACs,omitempty"`
	// VirtualIPs are shared with other pods.
	VirtualIPs []string `json:"virtualIPs,omitempty"`
	// RoutedPrefixes are granted to a router. It may forward their addresses, except for those on the link.
	RoutedPrefixes []string `json:"routedPrefixes,omitempty"`
	Gateway        string   `json:"gateway,omitempty"`
	Server         string   `json:"server,omitempty"`
	// IPv6DNS and IPv6Search are the DNS servers and the search list that a DHCPv6 server names.
	IPv6DNS    []string `json:"ipv6DNS,omitempty"`
	IPv6Search []string `json:"ipv6Search,omitempty"`
	// Lease is pending, open, bound, lost, unknown or external.
	Lease string `json:"lease"`
	// AnsweredBy is podnet.AnswerOVN if OVN answers the guest.
	AnsweredBy string `json:"answeredBy,omitempty"`
	// RenewedBy says who renews the lease of a virtual machine. It is the guest until the node has had to step in.
	RenewedBy string `json:"renewedBy,omitempty"`
	// Expiry says what is known about the end of the IPv4 lease: it is at Expires ("exact"), then or later ("atLeast"),
	// "never" or "unknown". It is empty without a lease. From Renews on, "exact" no longer holds: see At.
	Expiry  string    `json:"expiry,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	Renews  time.Time `json:"renews,omitzero"`
	// Port is the name of the logical switch port. PortSecurity says which addresses the pod
	// may send from: its own, any while a guest's is not confirmed (open), or none, which
	// leaves DHCP. The port is disabled while a virtual machine is yet to migrate to the pod, or has left it for another zone.
	// Of knows only what the controller is asked to enforce. The command status says unknown if the controller is not in step.
	Port         string `json:"port"`
	PortSecurity string `json:"portSecurity"`
	// Standby says that the port is ready for that virtual machine, although PortSecurity is disabled.
	Standby bool `json:"standby,omitempty"`
	// Audit is nil unless the attachment is granted audit mode. PortSecurity then says what would be enforced without it.
	Audit *Audit `json:"audit,omitempty"`
	// Binding says whether OVN has bound the port on the pod's node. It is empty if that is not known.
	Binding string `json:"binding,omitempty"`
	// Reachability says whether packets of full size pass between the attachment and the site, apart from policies.
	Reachability string `json:"reachability,omitempty"`
	// DisabledObservers names those of the observers audit, drops, problems and site-probes that are turned off on the node.
	// What they would find is missing.
	DisabledObservers []string `json:"disabledObservers,omitempty"`
	// Stations are the further DHCP clients behind the NIC of a virtual machine.
	Stations []Station `json:"stations,omitempty"`
	Problems []Problem `json:"problems,omitempty"`
	// Findings say more about each of the Problems.
	Findings []finding.Finding `json:"findings,omitempty"`
}

// At returns the attachment with what is known at a time about the end of its lease. Of returns what was known when
// the annotation was written, but the renewals of short leases are not written there. At also leaves out the notes about
// incidents that are long past. Printers call it themselves.
func (a Attachment) At(now time.Time) Attachment {
	a.setEnd(leaseend.End{Kind: a.Expiry, Time: a.Expires, Renews: a.Renews}.At(now))
	a.Problems = slices.DeleteFunc(slices.Clone(a.Problems), func(p Problem) bool { return p.Advisory && assess.IsStaleAdvice(now, p.Reason, p.Time) })
	a.Findings = slices.DeleteFunc(slices.Clone(a.Findings), func(f finding.Finding) bool {
		return f.Impact == finding.Advice && len(f.Observations) > 0 && assess.IsStaleAdvice(now, f.Reason, f.Observations[0].Time)
	})
	return a
}

func (a *Attachment) setEnd(end leaseend.End) {
	a.Expiry = end.Kind
	a.Expires = end.Time
	a.Renews = end.Renews
}

// LeasePending is the state of an attachment that has had no lease yet.
const LeasePending = "pending"

// LeaseExternal is the state of an attachment that OVN-Kubernetes has given an address. No node daemon of ours
// follows its lease.
const LeaseExternal = "external"

// LeaseUnknown is the state of an attachment whose recorded lease has run out while its node can't report a renewal or a loss.
const LeaseUnknown = "unknown"

// Values of Attachment.PortSecurity.
const (
	SecurityAddress  = "address"
	SecurityOpen     = "open"
	SecurityDHCP     = "dhcp"
	SecurityDisabled = "disabled"
	SecurityUnknown  = "unknown"
)

var securityNames = [...]string{portaddr.DHCPOnly: SecurityDHCP, portaddr.Open: SecurityOpen, portaddr.Pinned: SecurityAddress}

// Values of Attachment.Binding. A port is bound when its pod gets an address. If it is not any more, the controller
// reports a problem.
const (
	BindingBound  = "bound"
	BindingFailed = "failed"
)

// Of returns the attachments of a pod: those in its annotation, and one for each other
// NAD that it selects. served reports whether a NAD ("namespace/name") is one with
// DHCP. reported has what was reported on pods. An attachment of a pod that is ending is listed until its DEL.
func Of(pod *corev1.Pod, served func(nad string) bool, reported Problems) []Attachment {
	if podend.Completed(pod) {
		return nil
	}
	recordOf := assess.RecordsOf(pod)
	describe := func(key string, e podnet.Entry, err error) Attachment {
		record := recordOf(key, e)
		record.EntryError = err
		record.Events = reported.EventsOf(pod)
		return newAttachment(record)
	}
	var out []Attachment
	networks, unreadable := podnet.AnnotationKeyOf(pod).Networks(pod)
	keys := networks.Keys()
	isAwaited := podnet.LauncherOf(pod, networks).Awaited()
	for _, key := range keys {
		e, _, err := networks.Entry(key)
		switch {
		case err != nil && served(podnet.NADName(key)):
			out = append(out, describe(key, podnet.Entry{}, err))
		case err == nil && e.IPAMMode == podnet.IPAMTypeDHCP:
			a := describe(key, e, nil)
			if a.VM != "" && isAwaited {
				a.disablePort()
				a.Standby = e.Migration != nil && e.Migration.Standby
			}
			if e.Migration != nil && e.Migration.YieldedTo != "" {
				a.disablePort()
			}
			out = append(out, a)
		}
	}
	if !reported.Dropped && !reported.Unread {
		for i := range out {
			out[i].Binding = out[i].binding()
		}
	}
	ofOVNKubernetes := sync.OnceValues(func() (podnet.Networks, error) { return podnet.AnnotationKey(podnet.Annotation).Networks(pod) })
	for _, s := range podnic.Of(pod, podnet.AnnotationKeyOf(pod)).Selections() {
		if slices.Contains(keys, s.NADKey) {
			continue
		}
		theirs, _ := ofOVNKubernetes() // It has no entries if it can't be read.
		e := entryOfOVNKubernetes(theirs, s.NADKey)
		isOver := e.MAC == nil && podend.Begun(pod)
		if !isOver && served(s.Namespace+"/"+s.Name) {
			out = append(out, describe(s.NADKey, e, unreadable))
		}
	}
	reports := sitereport.ReportsIn(podnet.AnnotationKeyOf(pod).Value(pod))
	for i, a := range out {
		out[i].Reachability = a.reachability(reports.Of(a.Network))
	}
	return out
}

// entryOfOVNKubernetes returns the entry of an attachment to one of OVN-Kubernetes' own DHCP networks, or else the zero
// value. A pod that is also on a network of ours has its entries in two annotations.
func entryOfOVNKubernetes(theirs podnet.Networks, key string) podnet.Entry {
	e, _, err := theirs.Entry(key)
	if err != nil || e.IPAMMode != podnet.IPAMTypeDHCP {
		return podnet.Entry{}
	}
	return e
}

func newAttachment(record assess.Record) Attachment {
	pod, key, e := record.Pod, record.NADKey, record.Entry
	a := Attachment{
		Namespace: pod.Namespace, Pod: pod.Name, Node: pod.Spec.NodeName, VM: podnet.VMName(pod),
		Network: key, Port: podnet.PortName(key, pod.Namespace, pod.Name), MAC: e.MAC.String(),
		Lease: cmp.Or(e.DHCP.State, LeasePending),
	}
	addresses := portaddr.OfNIC(e, a.VM != "")
	a.IPv6 = podnet.Texts(addresses.Own().IPv6().Prefixes())
	a.Static = podnet.Texts(addresses.From(portaddr.Static, portaddr.Granted, portaddr.Confirmed).Addrs())
	a.VirtualIPs = podnet.Texts(addresses.From(portaddr.Virtual, portaddr.Confirmed).Addrs())
	a.setEnd(leaseend.Of(e, a.VM != ""))
	if leased := e.Leased(); leased.IsValid() {
		a.Address = leased.String()
		a.Lease = cmp.Or(e.DHCP.State, LeaseExternal)
	}
	a.setAdopted(e, addresses)
	allowed := portaddr.Allowed(e, a.VM != "", record.PortProblems)
	a.PortSecurity = nicSecurity(e, a.VM != "", allowed)
	a.Stations = stationsOf(e, allowed)
	if i := slices.IndexFunc(e.Gateways, netip.Addr.Is4); i >= 0 {
		a.Gateway = e.Gateways[i].String()
	}
	if e.DHCP.IPv6Only {
		a.setIPv6Only(e)
	}
	a.StaticOnly = e.DHCP.StaticOnly
	if a.StaticOnly && a.Address == "" { // its guest has yet to choose an address
		a.Lease = LeasePending
	}
	if e.Static.Granted() {
		a.VirtualMACs = e.Static.Privileges().VirtualMACs
		a.RoutedPrefixes = podnet.Texts(e.Static.Privileges().RoutedPrefixes)
	}
	if e.DHCP.Server.IsValid() && !leaseend.MayBeChosen(e, a.VM != "") {
		a.Server = e.DHCP.Server.String()
	}
	if resolver := e.DHCP.Resolver; resolver != nil {
		a.IPv6DNS, a.IPv6Search = podnet.Texts(resolver.DNS), resolver.Search
	}
	if a.VM != "" {
		a.RenewedBy = renewerOf(e.DHCP)
	}
	if e.DHCP.Answer != nil {
		a.AnsweredBy = podnet.AnswerOVN
	}
	for _, name := range record.DisabledObservers {
		a.DisabledObservers = append(a.DisabledObservers, string(name))
	}
	a.AddFindings(assess.Recorded(record))
	a.setAudit(record)
	if slices.ContainsFunc(a.Findings, assess.LacksPort) {
		a.DoubtPort()
	}
	if a.Lease == podnet.StateOpen && a.Address == "" && leaserules.HasLostLease(e) {
		a.Lease = podnet.StateLost
	}
	// Older daemons report a start without a lease only in an Event.
	if a.Lease == podnet.StateLost && (e.DHCP.NeverLeased || a.has(podevent.StartedWithoutLease) && !a.has(podevent.DHCPLeaseLost)) {
		a.Lease = LeasePending
	}
	return a
}

// nicSecurity returns the port security of an entry's own MAC address, in the family that the attachment needs in order
// to work. allowed are the addresses that its port may use.
func nicSecurity(e podnet.Entry, isVM bool, allowed portaddr.List) string {
	if e.MAC == nil { // there is no entry, and so no port yet
		return SecurityDHCP
	}
	own := allowed.OfMAC(e.MAC.String()).Own()
	if !e.DHCP.IPv6Only {
		own = own.IPv4()
	}
	return securityNames[portaddr.NICSecurity(isVM, e.DHCP, e.Addrs, own.Addrs())]
}

// setIPv6Only describes an attachment without IPv4 by its IPv6 addresses.
func (a *Attachment) setIPv6Only(e podnet.Entry) {
	a.IPv6Only = true
	if len(e.Gateways) > 0 {
		a.Gateway = e.Gateways[0].String()
	}
	switch {
	case len(a.IPv6) > 0:
	case a.VM != "": // its guest has yet to take an address
		a.Lease = LeasePending
	case a.Lease == podnet.StateBound:
		a.Lease = podnet.StateLost
	}
}

// has reports whether the attachment has a problem with this reason.
func (a Attachment) has(reason string) bool {
	return slices.ContainsFunc(a.Problems, func(p Problem) bool { return p.Reason == reason })
}

// binding returns what the annotation and the problems of an attachment say about the binding of its port.
func (a Attachment) binding() string {
	i := slices.IndexFunc(a.Findings, func(f finding.Finding) bool { return f.Reason == podevent.PortNotBound })
	switch {
	case i >= 0 && a.Findings[i].Subject.Network == a.Network:
		return BindingFailed
	case i >= 0, a.Lease == LeasePending, a.Lease == LeaseExternal, a.PortSecurity == SecurityDisabled: // the problem may be another attachment's
		return ""
	case a.PortSecurity == SecurityUnknown:
		return ""
	}
	return BindingBound
}

// setAdopted adds the addresses that the guest has adopted or claimed. An adopted IPv4 address takes the place of a
// missing lease.
func (a *Attachment) setAdopted(e podnet.Entry, addresses portaddr.List) {
	a.Adopted = podnet.Texts(addresses.From(portaddr.Adopted, portaddr.Confirmed).Prefixes())
	a.Claimed = podnet.Texts(addresses.From(portaddr.Adopted, portaddr.Requested).Addrs())
	ipv4 := addresses.Own().IPv4()
	if len(ipv4) == 0 || ipv4[0].Source != portaddr.Adopted {
		return
	}
	a.Address = ipv4[0].Prefix.String()
	a.setEnd(leaseend.End{Kind: leaseend.Never})
	if gateway := e.Adoption.Gateway(); gateway.IsValid() {
		a.Gateway = gateway.String()
	}
	if a.Lease == podnet.StateLost {
		a.Lease = podnet.StateBound
	}
}

// reliesOnAdoption reports whether the address that the attachment needs in order to work is an adopted one.
func (a Attachment) reliesOnAdoption() bool {
	return slices.Contains(a.Adopted, a.Address) || a.IPv6Only && len(a.Adopted) > 0
}

// furtherIPv4 returns the adopted IPv4 addresses other than Address.
func (a Attachment) furtherIPv4() []string {
	return slices.DeleteFunc(slices.Clone(a.Adopted), func(text string) bool { return text == a.Address || strings.Contains(text, ":") })
}

// Values of Attachment.RenewedBy.
const (
	RenewedByGuest = "guest"
	RenewedByNode  = "node"
)

// renewerOf returns who renews the lease in a VM's entry, or "" if there is nothing to renew or nobody is known to.
func renewerOf(d podnet.DHCPStatus) string {
	switch {
	case d.Expires.IsZero():
		return ""
	case d.Answer != nil, d.Renewal.ByNode:
		return RenewedByNode
	case d.State == podnet.StateBound:
		return RenewedByGuest
	}
	return ""
}

// Values of Attachment.Reachability.
const (
	Reachable   = string(sitereport.Reachable)
	Unreachable = string(sitereport.Unreachable)
	// ReachabilityUnknown means that nothing has been observed that shows either.
	ReachabilityUnknown = string(sitereport.Unknown)
)

func (a Attachment) reachability(measured sitereport.Report) string {
	if !a.checksReachability() {
		measured.Verdict = sitereport.Unknown
	}
	return string(assess.AttachmentVerdict(measured.Verdict, a.portUse(), a.Findings))
}

// checksReachability reports whether the node has the observers that Reachable rests on.
func (a Attachment) checksReachability() bool {
	return assess.ChecksReachability(observer.SetOf(a.DisabledObservers))
}

func (a Attachment) isOff(name observer.Name) bool {
	return slices.Contains(a.DisabledObservers, string(name))
}

func (a Attachment) portUse() assess.PortUse {
	switch {
	case a.PortSecurity == SecurityDisabled:
		return assess.PortDisabled
	case a.VM == "" && a.Lease == podnet.StateLost && len(a.IPv6)+len(a.VirtualIPs) == 0:
		return assess.PortStripped
	case a.PortSecurity == SecurityAddress && a.hasAddress():
		return assess.PortPinned
	}
	return assess.PortUnconfirmed
}

// AddDaemonProblems adds the problems of the daemons that serve the attachment. Their last measurement may then be out of date.
func (a *Attachment) AddDaemonProblems(problems []Problem) {
	a.Problems = append(a.Problems, problems...)
	if len(problems) > 0 && a.Reachability == Reachable {
		a.Reachability = ReachabilityUnknown
	}
}

// DoubtLease withdraws the claim that the attachment's lease is bound. An adopted address needs no lease.
func (a *Attachment) DoubtLease() {
	if a.Lease != podnet.StateBound || a.reliesOnAdoption() {
		return
	}
	a.Lease = LeaseUnknown
	if a.Reachability == Reachable {
		a.Reachability = ReachabilityUnknown
	}
}

// DoubtPort withdraws what the attachment says about OVN's port, because the controller may not have applied the annotation.
// A port that doesn't exist yet or is disabled stays so without a controller.
func (a *Attachment) DoubtPort() {
	if a.MAC == "" || a.PortSecurity == SecurityDisabled {
		return
	}
	a.PortSecurity = SecurityUnknown
	for i, s := range a.Stations {
		if s.PortSecurity != SecurityDisabled {
			a.Stations[i].PortSecurity = SecurityUnknown
		}
	}
	if a.Binding == BindingBound {
		a.Binding = ""
	}
	if a.Reachability == Reachable {
		a.Reachability = ReachabilityUnknown
	}
}

// Works reports whether the attachment's ADD has succeeded, and it has no problem but advice. A guest needs no address for that.
func (a Attachment) Works() bool {
	return a.isAttached() && !slices.ContainsFunc(a.Problems, func(p Problem) bool { return !p.Advisory })
}

// isAttached reports whether the ADD has succeeded. Lease stays pending after that for the guests that start without an address.
func (a Attachment) isAttached() bool {
	isWithGuest := a.VM != "" && (a.Lease != LeasePending || a.StaticOnly || a.IPv6Only || a.has(podevent.StartedWithoutLease))
	awaitsController := len(a.Claimed) > 0 && a.Audit == nil
	return isWithGuest && !awaitsController || a.hasAddress() || a.PortSecurity == SecurityDisabled
}

// hasAddress reports whether the attachment has an IPv4 address or, without IPv4, one of IPv6 beyond the link.
func (a Attachment) hasAddress() bool {
	if !a.IPv6Only {
		return a.Address != "" && a.Lease != podnet.StateLost
	}
	return slices.ContainsFunc(a.IPv6, func(text string) bool {
		prefix, err := netip.ParsePrefix(text)
		return err == nil && prefix.Addr().IsGlobalUnicast()
	})
}
