// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// portOutcome returns the rows of a port that has passed all checks, the edits of its pod's annotation, and its
// problems. problems are those that admitPort has found.
func (pp *Ports) portOutcome(port admittedPort, problems []problem.Problem) derived.Outcome {
	k, p, e, network := port.key, port.pod, port.entry, port.network
	if p.VM != "" && pp.learner.IgnoresPort(k) {
		problems = append(problems, problem.New(object.Pod(k.PodName()), podevent.TooManyAddresses, fmt.Sprintf(
			"the guest on attachment %s uses more than %d addresses: its ARP is ignored for %v",
			k.NADKey(), learning.FloodLimit, learning.FloodPause)))
	}
	problems = append(problems, pp.turnedOffFamilyProblems(port)...)
	migration := pp.migrations.StateOf(k, p, e)
	out := derived.Outcome{
		Rows:     pp.portRows(k, p, e, port.addrs, port.virtual, network),
		Problems: slices.Concat(problems, pp.arbiter.SharedMACProblems(k, e.MAC, network), pp.arbiter.StaticRangeProblems(k, e, network)),
		Edit:     migration.Edit.Then(pp.arbiter.AnswerStaticRequest(k, p, e, network)),
	}
	if migration.Disabled {
		out.Rows = withPortDisabled(out.Rows, e.MAC, port.layout.DisabledPortAddresses())
	} else {
		leaveARPToGuest(&out.Rows.Ports[0], port)
	}
	if p.IsOVNKubeTarget(e) {
		pp.adaptToOVNKubeTarget(&out.Rows, port, migration)
	}
	addrs := pp.addExtensions(&out, port)
	if !migration.Disabled || migration.Arrived {
		out.Addrs = addrs
	}
	pp.prepareSwitchover(&out, port, migration)
	pp.recordArrival(&out.Rows.Ports[0], port)
	out.SurveyRelay = pp.migrations.SurveyToRelay(p, e)
	pp.applyAuditMode(&out, port)
	pp.stopARPAnswersForGuest(&out.Rows.Ports[0], port)
	leaveAnnouncementsToNode(&out.Rows.Ports[0], port)
	pp.passOnEditedUplink(&out, port)
	pp.passOnNodeSubnet(&out, port)
	out.SilentNextHop = pp.silentNextHop(port)
	if port.nad != nil {
		out.Problems = append(out.Problems, ignoredSelectionProblems(k, p, port.nad)...)
	}
	return out
}

// addExtensions adds a port's privileges and shared addresses to its outcome. It returns the addresses by which policies
// match the port.
func (pp *Ports) addExtensions(out *derived.Outcome, port admittedPort) []netip.Addr {
	addrs := slices.Concat(port.addrs, port.virtual)
	for _, extension := range pp.extensionsOf(port) {
		extension.addTo(out, port.entry.MAC)
		addrs = append(addrs, extension.shared...)
	}
	pp.shareAddresses(&out.Rows, port)
	if pp.learner.FollowsOVNKubeGuest(port.entry) {
		allowed := slices.Concat(port.addrs, pp.addressesOfSiblings(port).Addrs())
		out.Rows.ACLs = append(out.Rows.ACLs, pp.learner.OwnARPACLs(port.entry, port.network, allowed)...)
	}
	return addrs
}

// portRows returns the port of an attachment, and the ACLs for what it may send while its port security allows all IPv4
// addresses.
func (pp *Ports) portRows(k rowgroup.Key, p *input.Pod, e input.Entry, addrs, virtual []netip.Addr, network string) nbdb.Rows {
	name, security := k.PortName(), pp.portSecurity(p, e, addrs, network)
	on := pp.networks.Topology(network)
	rows := nbdb.Rows{Ports: []nbdb.Port{{
		Name:         name,
		Switch:       on.Switch,
		Addresses:    []string{strings.TrimSpace(e.MAC + " " + nbrows.JoinAddrs(addrs))},
		PortSecurity: []string{strings.Join(slices.Concat([]string{e.MAC}, security, virtualIPSecurity(virtual)), " ")},
		Options: map[string]string{
			"iface-id-ver":      p.UID,
			"requested-chassis": pp.objects.ChassisOfNode(p.Node),
		},
		ExternalIDs: map[string]string{
			"namespace":                      k.Namespace(),
			"pod":                            "true",
			pp.networks.IDPrefix + "network": network,
			nbrows.NADKey:                    k.NADKey(),
			nbrows.PluginKey:                 pp.objects.Plugin,
			nbrows.TopologyKey:               on.Name,
		},
		DHCPv4Options: pp.answers.OptionsUUID(p, e, addrs, network),
	}}}
	pp.networks.LayoutOfPort(k).AddPortIDs(rows.Ports[0].ExternalIDs)
	if e.ClientID != "" {
		rows.Ports[0].ExternalIDs[nbrows.ClientIDKey] = e.ClientID
	}
	if len(virtual) > 0 {
		rows.Ports[0].ExternalIDs[nbrows.VirtualKey] = nbrows.JoinAddrs(virtual)
	}
	if p.VM != "" {
		// Guests announce their own addresses. OVN would keep announcing an address for a while after the guest has lost
		// it. OVN before 24.03.8 ignores the option, and sends five frames when it binds the port.
		rows.Ports[0].Options[nbrows.OptionNoAnnouncement] = "true"
	}
	if e.HasUnconfirmedGuestAddress() {
		// The lease may have been released or have expired, and another host may have the address now. Newer OVN would
		// answer ARP for it even on the physical network, and so divert that host's traffic.
		rows.Ports[0].Options[nbrows.OptionNoARPResponder] = "true"
	}
	if len(e.AdoptedGrants()) > 0 {
		// After a migration or a quick restart, the VM's previous port in another zone would answer the guest's own probe,
		// and a guest such as Windows would give the address up.
		rows.Ports[0].Options[nbrows.OptionNoARPResponder] = "true"
	}
	if granted := e.Static.Privileges(); granted.HasRole(podnet.RoleGateway) || granted.HasRole(podnet.RoleDHCPServer) {
		// Before a failover, a node asks for these hosts to see whether it is cut off. OVN would answer on that node itself.
		rows.Ports[0].Options[nbrows.OptionNoARPResponder] = "true"
	}
	if security[0] == nbrows.AnyAddress && p.VM == "" { // the CNI dhcp plugin is acquiring the pod's lease
		rows.ACLs = pp.networks.PolicyNetwork(network).AskingPort(on.Switch, name)
	}
	if e.GuestSetsIPv4() {
		reserved := slices.Concat(virtual, adoptedForClients(e, addrs))
		if e.IsOVNKubeGuest() && pp.learner.LetsGuestsChoose(network) {
			reserved = addrs // the network's guard forbids them to all guests
		}
		rows.ACLs = pp.sharingGuestACLs(name, network, reserved)
	}
	return rows
}

// leaveAnnouncementsToNode keeps OVN from announcing a pod that our node daemon announces within its frame budget. OVN would send
// five frames for each new pod, and for all pods at once when ovn-controller starts. A switch may then disable the node's port.
func leaveAnnouncementsToNode(row *nbdb.Port, port admittedPort) {
	isOfOurNodeDaemon := port.entry.State != "" || port.entry.Broadcast
	if port.pod.VM != "" || !isOfOurNodeDaemon || !port.layout.LearnsLocations() {
		return
	}
	row.Options[nbrows.OptionNoAnnouncement] = "true"
	row.ExternalIDs[nbrows.AnnouncedByNodeKey] = "true"
}

// ignoredSelectionProblems returns a problem if a pod's network selection has fields that no plugin of the NAD
// implements.
func ignoredSelectionProblems(k rowgroup.Key, p *input.Pod, n *input.NAD) []problem.Problem {
	namespace, name, _ := strings.Cut(n.Name, "/")
	ignored := selection.IgnoredFieldMessages(p.Delegated, namespace, name, n.OtherPlugins)
	if len(ignored) == 0 {
		return nil
	}
	message := fmt.Sprintf("network selection of %s: %s", n.Name, strings.Join(ignored, "; "))
	return []problem.Problem{problem.New(object.Pod(k.PodName()), podevent.NetworkSelectionIgnored, message)}
}

// turnedOffFamilyProblems returns a problem if a port has lost addresses because its network no longer has their family.
// The problem is advisory if the port keeps an address of the other family.
func (pp *Ports) turnedOffFamilyProblems(port admittedPort) []problem.Problem {
	e := port.entry
	var setting string
	var lost []netip.Addr
	switch {
	case !e.IPv6Only && !pp.networks.NetworkHasIPv4(port.network):
		setting = "ipam.ipv4"
		lost = e.ClientAddresses().Own().IPv4().Addrs()
	case e.IPv6 && !pp.networks.NetworkHasIPv6(port.network):
		setting = "ipam.ipv6"
		lost = e.ClientAddresses().Own().IPv6().Addrs()
	}
	if len(lost) == 0 {
		return nil
	}
	message := fmt.Sprintf("%s of network %q was turned off after the pod had started, so OVN drops its traffic from %s: undo that, or restart the workload",
		setting, port.network, nbrows.JoinAddrs(lost))
	out := problem.New(object.Pod(port.key.PodName()), podevent.IPFamilyTurnedOff, message)
	out.Advisory = slices.ContainsFunc(port.addrs, netip.Addr.IsGlobalUnicast)
	return []problem.Problem{out}
}
