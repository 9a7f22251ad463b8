// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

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
func (pp *podPorts) portOutcome(port admittedPort, problems []problem.Problem) Outcome {
	k, p, e, network := port.key, port.pod, port.entry, port.network
	if p.vm != "" && pp.learner.ignoresPort(k) {
		problems = append(problems, problem.New(object.Pod(k.PodName()), podevent.TooManyAddresses, fmt.Sprintf(
			"the guest on attachment %s uses more than %d addresses: its ARP is ignored for %v",
			k.NADKey(), FloodLimit, FloodPause)))
	}
	problems = append(problems, pp.turnedOffFamilyProblems(port)...)
	migration := pp.migrations.stateOf(k, p, e)
	out := Outcome{
		Rows:     pp.portRows(k, p, e, port.addrs, port.virtual, network),
		Problems: slices.Concat(problems, pp.arbiter.sharedMACProblems(k, e.mac, network), pp.arbiter.staticRangeProblems(k, e, network)),
		Edit:     migration.edit.then(pp.arbiter.answerStaticRequest(k, p, e, network)),
	}
	if migration.disabled {
		out.Rows = withPortDisabled(out.Rows, e.mac, port.layout.disabledPortAddresses())
	} else {
		leaveARPToGuest(&out.Rows.Ports[0], port)
	}
	if p.isOVNKubeTarget(e) {
		pp.adaptToOVNKubeTarget(&out.Rows, port, migration)
	}
	addrs := pp.addExtensions(&out, port)
	if !migration.disabled || migration.arrived {
		out.addrs = addrs
	}
	pp.prepareSwitchover(&out, port, migration)
	pp.stopARPAnswersForGuest(&out.Rows.Ports[0], port)
	if port.nad != nil {
		out.Problems = append(out.Problems, ignoredSelectionProblems(k, p, port.nad)...)
	}
	return out
}

// addExtensions adds a port's privileges and shared addresses to its outcome. It returns the addresses by which policies
// match the port.
func (pp *podPorts) addExtensions(out *Outcome, port admittedPort) []netip.Addr {
	addrs := slices.Concat(port.addrs, port.virtual)
	for _, extension := range pp.extensionsOf(port) {
		extension.addTo(out, port.entry.mac)
		addrs = append(addrs, extension.shared...)
	}
	pp.shareAddresses(&out.Rows, port)
	return addrs
}

// portRows returns the port of an attachment, and the ACLs for what it may send while its port security allows all IPv4
// addresses.
func (pp *podPorts) portRows(k rowgroup.Key, p *pod, e annotationEntry, addrs, virtual []netip.Addr, network string) nbdb.Rows {
	name, security := k.PortName(), pp.portSecurity(p, e, addrs, network)
	on := pp.networks.topology(network)
	rows := nbdb.Rows{Ports: []nbdb.Port{{
		Name:         name,
		Switch:       on.Switch,
		Addresses:    []string{strings.TrimSpace(e.mac + " " + joinAddrs(addrs))},
		PortSecurity: []string{strings.Join(slices.Concat([]string{e.mac}, security, virtualIPSecurity(virtual)), " ")},
		Options: map[string]string{
			"iface-id-ver":      p.uid,
			"requested-chassis": pp.objects.chassisOfNode(p.node),
		},
		ExternalIDs: map[string]string{
			"namespace":                      k.Namespace(),
			"pod":                            "true",
			pp.networks.idPrefix + "network": network,
			NADKey:                           k.NADKey(),
			PluginKey:                        pp.objects.plugin,
			TopologyKey:                      on.Name,
		},
		DHCPv4Options: pp.answers.optionsUUID(p, e, addrs, network),
	}}}
	pp.networks.layoutOfPort(k).addPortIDs(rows.Ports[0].ExternalIDs)
	if e.ClientID != "" {
		rows.Ports[0].ExternalIDs[clientIDKey] = e.ClientID
	}
	if len(virtual) > 0 {
		rows.Ports[0].ExternalIDs[virtualKey] = joinAddrs(virtual)
	}
	if p.vm != "" {
		// Guests announce their own addresses. OVN would keep announcing an address for a while after the guest has lost
		// it. (OVN 23.03 doesn't know the option, and announces an address only once.)
		rows.Ports[0].Options[optionNoAnnouncement] = "true"
	}
	if e.hasUnconfirmedGuestAddress() {
		// The lease may have been released or have expired, and another host may have the address now. Newer OVN would
		// answer ARP for it even on the physical network, and so divert that host's traffic.
		rows.Ports[0].Options[optionNoARPResponder] = "true"
	}
	if len(e.adoptedGrants()) > 0 {
		// After a migration or a quick restart, the VM's previous port in another zone would answer the guest's own probe,
		// and a guest such as Windows would give the address up.
		rows.Ports[0].Options[optionNoARPResponder] = "true"
	}
	if granted := e.static.Privileges(); granted.HasRole(podnet.RoleGateway) || granted.HasRole(podnet.RoleDHCPServer) {
		// Before a failover, a node asks for these hosts to see whether it is cut off. OVN would answer on that node itself.
		rows.Ports[0].Options[optionNoARPResponder] = "true"
	}
	if security[0] == anyAddress && p.vm == "" { // the CNI dhcp plugin is acquiring the pod's lease
		rows.ACLs = pp.networks.policyNetwork(network).AskingPort(on.Switch, name)
	}
	if e.guestSetsIPv4() {
		rows.ACLs = pp.sharingGuestACLs(name, network, slices.Concat(virtual, e.adoptedForClients(addrs)))
	}
	return rows
}

// ignoredSelectionProblems returns a problem if a pod's network selection has fields that no plugin of the NAD
// implements.
func ignoredSelectionProblems(k rowgroup.Key, p *pod, n *nad) []problem.Problem {
	namespace, name, _ := strings.Cut(n.name, "/")
	ignored := selection.IgnoredFieldMessages(p.delegated, namespace, name, n.otherPlugins)
	if len(ignored) == 0 {
		return nil
	}
	message := fmt.Sprintf("network selection of %s: %s", n.name, strings.Join(ignored, "; "))
	return []problem.Problem{problem.New(object.Pod(k.PodName()), podevent.NetworkSelectionIgnored, message)}
}
