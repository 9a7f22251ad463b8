// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func checkController(a *attachment) Result {
	const remedy = "check that \"ovn-dhcp-ipam controller\" is running, and read its log; if it hangs, restart it, which interrupts no traffic"
	switch obstacle := a.controllerObstacle(); {
	case obstacle != nil:
		if obstacle.hasFailed() && !a.daemons.HasZones {
			obstacle.Subject.Kind = finding.Network // It serves all nodes.
		}
		return *obstacle
	case apierrors.IsForbidden(a.ControllerError):
		return unknown("not asked: %v", a.ControllerError)
	case a.Controller == nil:
		r := failed(podevent.ControllerNotReady, "the leading controller does not answer: %s", describeSilence(a.ControllerError)).advise(remedy)
		r.Subject.Kind = finding.Network // It may serve all nodes. Otherwise the error names its zone.
		return r
	case a.Controller.ZoneError != "":
		return failed(podevent.ControllerNotReady, "%s", a.Controller.ZoneError).advise("set the controller's --zone to the zone of its northbound database")
	}
	return answering(a.Controller.Dependencies)
}

const controllerNotAsked = "no information from the controller"

func checkNorthbound(a *attachment) Result {
	switch {
	case a.Controller == nil:
		return unknown(controllerNotAsked)
	case a.Controller.NorthboundError != "":
		return failed(podevent.NorthboundUnavailable, "the controller can't reach it: %s", a.Controller.NorthboundError).
			advise("check that its ovsdb-server is running, and that the controller's --nb has its address (the chart's databases.northbound or paths.ovnRun)")
	case a.Controller.Busy:
		return warning(podevent.ControllerNotReady, "the controller is too busy to look at the port").advise("if this persists, see the controller's log")
	}
	return a.withPolicyFault(ok("the controller is connected to it"), lostPortGroup)
}

func checkSouthbound(a *attachment) Result {
	if r, isUnchecked := a.uncheckedSouthbound(); isUnchecked {
		return a.withOVNFault(r, northdAbort)
	}
	switch {
	case a.Controller == nil:
		return unknown(controllerNotAsked)
	case a.Controller.SouthboundError != "":
		return failed(podevent.SouthboundUnavailable, "the controller can't reach it: %s", a.Controller.SouthboundError).
			advise("check that its ovsdb-server is running, and that the controller's --sb has its address; without this database, ovn-controller binds no port")
	}
	return a.withOVNFault(ok("the controller reports no problem with it"), northdAbort)
}

// aboutAddresses reports whether a problem with this reason is about the port's address.
func aboutAddresses(reason string) bool {
	return finding.RowOf(reason).Place == finding.PlaceAddress
}

// problems returns the controller's problems that have such a reason, and that keep the attachment from working.
func (a *attachment) problems(about func(reason string) bool) map[string]string {
	if a.Controller == nil {
		return nil
	}
	out := maps.Clone(a.Controller.Problems)
	maps.DeleteFunc(out, func(reason, _ string) bool { return !about(reason) })
	return out
}

// worstReason returns the reason with the greatest impact among one or more problems.
func (a *attachment) worstReason(problems map[string]string) string {
	var findings []finding.Finding
	for _, reason := range slices.Sorted(maps.Keys(problems)) {
		findings = append(findings, a.newFinding(reason, problems[reason]))
	}
	finding.SortByImpact(findings)
	return findings[0].Reason
}

func list(problems map[string]string) string {
	var all []string
	for _, reason := range slices.Sorted(maps.Keys(problems)) {
		all = append(all, reason+": "+problems[reason])
	}
	return strings.Join(all, "; ")
}

// reported returns the result for one or more of the controller's problems, with the reason and remedy of the worst.
func (a *attachment) reported(verdict Verdict, problems map[string]string) Result {
	reason := a.worstReason(problems)
	return newResult(verdict, reason, list(problems)).advise(a.usualRemedy(reason))
}

func (a *attachment) portName() string { return podnet.PortName(a.NADKey, a.Namespace, a.Pod) }

// portRefusals returns the problems because of which the controller gives the attachment no port.
func (a *attachment) portRefusals() map[string]string {
	return a.problems(func(reason string) bool { return !aboutAddresses(reason) && reason != podevent.PortNotBound })
}

// wasPortRefused reports whether the last ADD has failed because of such a problem. The controller forgets it when the ADD is undone.
func (a *attachment) wasPortRefused() bool {
	isWaitingForPort := a.stuckAt(evidence.StepAwaitOVN) || a.stuckAt(evidence.StepAwaitGrant)
	return isWaitingForPort && a.add.ReportedOnPod && a.add.Reason != podevent.PortNotBound
}

func checkPort(a *attachment) Result {
	name := a.portName()
	switch {
	case len(a.portRefusals()) > 0:
		return a.reported(Failed, a.portRefusals())
	case a.wasPortRefused():
		return a.addFailure()
	case a.Controller == nil || a.Controller.Busy || a.Controller.NorthboundError != "":
		return unknown("no information from the controller")
	case a.Controller.Port != nil && a.Controller.Port.Standby:
		return warning(podevent.AwaitsMigration, "%s is on standby: %s", name, guestElsewhere).advise("nothing: it is ready for the guest to migrate to this pod")
	case a.Controller.Port != nil && a.Controller.Port.Disabled:
		return warning(podevent.AwaitsMigration, "%s is disabled: the virtual machine's guest runs in another pod", name).
			advise("nothing: it is enabled once the guest has migrated to this pod")
	case a.Controller.Port != nil:
		return ok("%s exists", name)
	case a.Controller.PodUnseen && a.stuckAt(evidence.StepAwaitOVN): // a failed ADD has removed its entry
		return failed(podevent.PortOutOfDate, "the controller has not created %s, because it has not seen the pod's attachment", name).
			advise("if this persists after the next attempt to start the pod, see the controller's log")
	case a.hasEntry:
		return failed(podevent.PortOutOfDate, "the controller has not created %s", name).
			advise("see the controller's log; check that it serves this zone (--zone), and that its --plugin-type serves the type of the NAD")
	}
	return pending("%s is created when the container runtime calls the CNI plugin", name)
}

func checkBinding(a *attachment) Result {
	remedy := fmt.Sprintf("check ovn-controller on node %s: that it is running, its log, and that its system-id is the node's name or that in the node's annotation k8s.ovn.org/node-chassis-id", a.Subject.Spec.NodeName)
	check, _ := a.check()
	if check == nil && a.address().IsValid() {
		remedy = "if the pod's port is missing from br-int (ovs-vsctl show), " + a.recreate() + "; otherwise " + remedy
	}
	if a.wasPortRefused() || len(a.portRefusals()) > 0 && a.Controller.Port == nil {
		return pending("the controller has refused to create the port")
	}
	if check != nil && check.Part == evidence.PartPort {
		return pending("OVN needs the pod's Open vSwitch port")
	}
	if refused := a.problems(func(reason string) bool { return reason == podevent.PortNotBound }); len(refused) > 0 {
		return failed(podevent.PortNotBound, "%s", list(refused)).advise(remedy)
	}
	if check != nil && check.Part == evidence.PartBinding {
		return failed(podevent.PortNotBound, "%s", check.Error).advise(remedy)
	}
	if a.stuckAt(evidence.StepAwaitOVN) {
		return a.addFailure()
	}
	switch c := a.Controller; {
	case c == nil || c.Busy || c.Port == nil && a.hasEntry:
		return unknown("no information from the controller")
	case c.Port == nil:
		return pending("there is no port")
	case !c.Port.Bound:
		return failed(podevent.PortNotBound, "no chassis has bound port %s", c.Port.Name).advise(remedy)
	case c.Port.Chassis != "":
		return ok("chassis %s has bound the port", c.Port.Chassis)
	}
	return ok("a chassis has bound the port")
}

const portBehindRemedy = "see the controller's log, and the pod's Events"

func checkPortSecurity(a *attachment) Result {
	switch c := a.Controller; {
	case a.awaitsPortSecurity():
		return a.addFailure()
	case c != nil && c.Port != nil && c.Port.Disabled:
		return skipped("the port's addresses are checked when the guest has migrated to this pod")
	case !a.address().IsValid():
		return pending("there is no address")
	case c == nil || c.Port == nil:
		return unknown("no information from the controller")
	case !listsAddress(c.Port.Addresses, a.address()):
		return failed(podevent.PortOutOfDate, "the annotation has %s, but the port still has %q", a.address(), c.Port.Addresses).advise(portBehindRemedy)
	default:
		return a.checkFurtherAddresses(c.Port)
	}
}

// checkFurtherAddresses is the finding about a port that has its first address.
func (a *attachment) checkFurtherAddresses(port *evidence.Port) Result {
	missing := a.missingAddresses(port)
	droppedMAC := a.lastEventAboutMAC(podevent.ForeignMACDropped, podevent.VirtualMACDropped)
	switch {
	case len(missing) > 0:
		return a.droppedAddresses(port, missing)
	case droppedMAC != "":
		return warning(podevent.CheckWarned, "%s; an Event says: %s", a.allowedSources(port), droppedMAC).
			advise("do what the Event says, if that MAC address is still in use")
	case a.isApplianceWithoutPrivileges():
		return warning(podevent.CheckWarned, "%s", a.allowedSources(port)).advise(a.grantAdvice())
	case a.entry.DHCP.State == podnet.StateOpen && podnet.VMName(a.Subject) != "":
		return ok("the port is open, with %s; ACLs restrict the guest until its address is confirmed%s", a.describeSecurity(port), clause(a.privileges()))
	default:
		return ok("%s", a.allowedSources(port))
	}
}

// missingAddresses returns the confirmed addresses that a port lacks, although the controller has not rejected them. Only
// the column port_security lists virtual IPs and the addresses of stations.
func (a *attachment) missingAddresses(port *evidence.Port) portaddr.List {
	reported := entryproblem.Controller.Read(podnet.AnnotationKeyOf(a.Subject).Value(a.Subject))[a.NADKey]
	allowed := portaddr.Allowed(a.entry, podnet.VMName(a.Subject) != "", reported.Problems)
	return allowed.Where(func(address portaddr.Address) bool {
		if address.IsShared() && listsPrefixWith(port.PortSecurity, address.Addr()) {
			return false
		}
		return address.Phase == portaddr.Confirmed && !listsAddress(slices.Concat(port.Addresses, port.PortSecurity), address.Addr())
	})
}

// droppedAddresses is the finding about a port that lacks further addresses. That is a failure only if the controller has
// granted one of them, because a workload doesn't depend on its stations, or on each IPv6 address that it has formed.
func (a *attachment) droppedAddresses(port *evidence.Port, missing portaddr.List) Result {
	f := warning(podevent.PortOutOfDate, "the annotation has %s, but the port still has %q; %s", strings.Join(podnet.Texts(missing.Addrs()), ", "), port.Addresses, a.allowedSources(port)).advise(portBehindRemedy)
	if slices.ContainsFunc(missing, portaddr.Address.HasGrant) {
		f.Verdict = Failed
	}
	return f
}

// listsAddress reports whether an element of a port's column addresses or port_security has an IP address.
func listsAddress(column []string, addr netip.Addr) bool {
	return slices.Contains(strings.Fields(strings.Join(column, " ")), addr.String())
}

// listsPrefixWith reports whether a port's column port_security allows an IP address by a prefix, as it does for a range.
func listsPrefixWith(column []string, addr netip.Addr) bool {
	return slices.ContainsFunc(strings.Fields(strings.Join(column, " ")), func(word string) bool {
		prefix, err := netip.ParsePrefix(word)
		return err == nil && prefix.Contains(addr)
	})
}

// workloadAddresses returns the addresses that the pod lists for all its NICs and stations on the attachment's NAD.
func (a *attachment) workloadAddresses() portaddr.List {
	isVM := podnet.VMName(a.Subject) != ""
	list := portaddr.OfPort(a.entry, isVM)
	networks, _ := podnet.AnnotationKeyOf(a.Subject).Networks(a.Subject) // a.entry was read from them
	for _, key := range networks.Keys() {
		if e, _, err := networks.Entry(key); err == nil && portaddr.AreSiblings(a.NADKey, key) {
			list = append(list, portaddr.OfPort(e, isVM)...)
		}
	}
	return list
}

// cutSharedAddresses removes from each element of port security the addresses of the workload's other MAC addresses, and
// returns each of them once. With all stations there would be a thousand.
func (a *attachment) cutSharedAddresses(security []string) (short, shared []string) {
	all := a.workloadAddresses()
	for _, element := range security {
		mac, _, _ := strings.Cut(element, " ")
		own := all.OfMAC(mac)
		if len(own) == 0 { // a virtual MAC address has the NIC's addresses
			own = a.addresses()
		}
		ofOthers := podnet.Texts(all.SharedWith(own).Addrs())
		var kept []string
		for word := range strings.FieldsSeq(element) {
			first, _, _ := strings.Cut(word, "/") // a range of virtual IPs is written as prefixes
			switch {
			case !slices.Contains(ofOthers, first):
				kept = append(kept, word)
			case !slices.Contains(shared, word):
				shared = append(shared, word)
			}
		}
		short = append(short, strings.Join(kept, " "))
	}
	return short, shared
}

// describeSecurity returns a port's port security in a form that is short enough for a finding.
func (a *attachment) describeSecurity(port *evidence.Port) string {
	short, shared := a.cutSharedAddresses(a.withoutRoutedPrefixes(port.PortSecurity))
	if len(shared) == 0 {
		return fmt.Sprintf("%q", short)
	}
	return fmt.Sprintf("%q and the workload's shared addresses %v", short, shared)
}

// An ovnFault is a fault of OVN or Open vSwitch that the daemons avoid, but that another program can still cause.
type ovnFault struct {
	ovnversion.Fault
	// isOfDatapath means that the versions are those of Open vSwitch, and count only with its userspace datapath.
	isOfDatapath bool
	// effect completes a sentence that begins with the version.
	effect string
}

var (
	lostPortGroup = ovnFault{
		Fault:  ovnversion.LostPortGroup,
		effect: "can stop enforcing a policy if another program deletes its port group",
	}
	conntrackAbort = ovnFault{
		Fault:        ovnversion.ConntrackAbort,
		isOfDatapath: true,
		effect:       "can abort in its userspace datapath when a packet meets an expired connection",
	}
	northdAbort = ovnFault{
		Fault:  ovnversion.NorthdAbort,
		effect: "can abort ovn-northd if another program deletes a switch or router",
	}
)

// withOVNFault names a fault in a finding if the node's version has it. The verdict stays, since nothing shows that
// the fault has occurred, and a distribution may have added the fix.
func (a *attachment) withOVNFault(f Result, fault ovnFault) Result {
	if a.Node == nil {
		return f
	}
	product, version := "OVN", a.Node.OVNVersion
	if fault.isOfDatapath {
		product, version = "Open vSwitch", a.Node.UserspaceOVSVersion
	}
	if fault.IsIn(version) {
		return f.alsoSeen("unrelated to that, %s %s %s (fixed in %s)", product, version, fault.effect, fault.Fixed)
	}
	return f
}
