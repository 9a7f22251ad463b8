// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// maxDerivedPorts limits how many ports are remembered in a round. Those of all ports, after a start, would take
// more memory than the rest.
const maxDerivedPorts = 100

// desiredPort derives a port, or returns what it has derived in this round if nothing has changed since. Only the port's
// own derivation calls it.
func (in *inputs) desiredPort(k key) outcome {
	known := in.derivations.derivedPorts
	out, ok := known[k]
	if !ok {
		if out = in.derivePort(k); len(known) < maxDerivedPorts {
			known[k] = out
		}
	}
	return out
}

func (in *inputs) derivePort(k key) outcome {
	p := in.objects.pods.get(k.podName())
	if p == nil || !p.active {
		return outcome{}
	}
	switch in.objects.placeOf(p) {
	case unknown:
		return outcome{keep: true}
	case elsewhere:
		return outcome{}
	}
	if p.entries == nil {
		return outcome{keep: true}
	}
	e, ok := p.entry(k)
	if !ok {
		return outcome{}
	}
	// trouble is the outcome for a port that can't be created now. keep leaves an existing port
	// alone, for when all that is known is that something is wrong.
	trouble := func(keep bool, reason, format string, args ...any) outcome {
		return outcome{keep: keep, problems: []problem{{podObject(k.podName()), reason, fmt.Sprintf(format, args...)}}}
	}
	n := in.objects.nads.get(k.nad())
	if n == nil && (e.err == nil || in.rows.get(k).inherited()) {
		return trouble(true, ReasonNetworkUnusable, "NetworkAttachmentDefinition %s does not exist", k.nad())
	}
	if n != nil && !n.ours && in.rows.get(k).inherited() {
		return trouble(true, ReasonNetworkUnusable, "NetworkAttachmentDefinition %s is no longer a DHCP network of plugin type %s", k.nad(), in.plugin)
	}
	if n == nil || !n.ours {
		return outcome{}
	}
	if e.err != nil {
		return trouble(true, ReasonInvalidAnnotation, "%v", e.err)
	}
	r := in.networks.nads.get(k.nad())
	if r.conf == nil {
		return trouble(true, ReasonNetworkUnusable, "NetworkAttachmentDefinition %s is refused: %s", k.nad(), r.message)
	}
	in.rows.dependOn(networkKey(r.network)) // the port can be created once its switch is there
	if twin, ok := in.twin(p, k); ok {
		return trouble(false, ReasonNameCollision, "attachment %s gets no port, since the port of attachment %s has the same name", k.nadKey, twin.nadKey)
	}
	if holder, ok := in.rights.macHolder(k, e.mac, r.network); ok {
		return trouble(false, ReasonMACInUse, "MAC address %s is in use on network %q by pod %s (attachment %s)",
			e.mac, r.network, holder.podName(), holder.nadKey)
	}
	addrs, problems, clientTaken := in.rights.addresses(k, e, r.network)
	if clientTaken {
		if p.vm == "" {
			return outcome{problems: problems}
		}
		e.ClientID = "" // the guest chose it, and needs its port to choose another one
	}
	if former := in.former.of(k, p, e, r.network); former != nil {
		return outcome{keep: true, problems: problems, former: former}
	}
	if in.learner.ignores(k) {
		problems = append(problems, problem{podObject(k.podName()), ReasonFlood, fmt.Sprintf(
			"the guest on attachment %s uses more than %d addresses: its ARP is ignored for %v",
			k.nadKey, floodLimit, ignoredFor)})
	}
	rows := in.portRows(k, p, e, addrs, r.network)
	migration := in.migration(k, p, e)
	if migration.disabled {
		rows = prepared(rows, e.mac)
		if !migration.arrived {
			addrs = nil
		}
	}
	return outcome{rows: rows, problems: problems, migration: migration, addrs: addrs}
}

// portRows returns the port of an attachment, and the ACLs for what it may send while it is open.
func (in *inputs) portRows(k key, p *pod, e entry, addrs []netip.Addr, network string) nbdb.Rows {
	name, security := podnet.PortName(k.nadKey, k.namespace, k.pod), securityOf(p, e, addrs)
	ipv6 := ""
	if in.networks.hasIPv6(e, network) {
		ipv6 = " " + securityOfIPv6(e.mac, addrs)
	}
	rows := nbdb.Rows{Ports: []nbdb.Port{{
		Name:         name,
		Switch:       podnet.SwitchName(network),
		Addresses:    []string{strings.TrimSpace(e.mac + " " + joined(addrs))},
		PortSecurity: []string{e.mac + " " + security + ipv6},
		Options: map[string]string{
			"iface-id-ver":      p.uid,
			"requested-chassis": in.objects.chassis(p.node),
		},
		ExternalIDs: map[string]string{
			"namespace":                      k.namespace,
			"pod":                            "true",
			in.networks.idPrefix + "network": network,
			idNAD:                            k.nadKey,
			idPlugin:                         in.plugin,
			idTopology:                       podnet.TopologyLocalnet,
		},
		DHCPv4Options: in.answeredBy(p, e, addrs, network),
	}}}
	if e.ClientID != "" {
		rows.Ports[0].ExternalIDs[idClient] = e.ClientID
	}
	if p.vm != "" {
		// Guests announce themselves. OVN would go on announcing an address for a while after the guest has
		// lost it. (OVN 23.03 doesn't know the option, and announces an address only once.)
		rows.Ports[0].Options[optionNoAnnouncement] = "true"
	}
	switch guard, on := in.networks.compiler(network), podnet.SwitchName(network); {
	case security != anyAddress:
	case p.vm != "":
		rows.ACLs = guard.OpenPortAddresses(on, name, leased(addrs), in.learner.learnsAbout(k))
	default:
		rows.ACLs = guard.AskingPort(on, name) // the CNI dhcp plugin gets its lease
	}
	return rows
}

// twin returns another attachment of the pod whose port has the same name as k's, and a better right to it.
// The n-th further attachment of NAD x has the same port name as the first one of NAD x-n.
func (in *inputs) twin(p *pod, k key) (key, bool) {
	for other := range in.ports.byPod.of(k.podName()) {
		if other != k && podnet.Prefix(other.nadKey) == podnet.Prefix(k.nadKey) {
			in.rows.dependOn(other) // its row may block the name until it is gone
		}
	}
	for _, e := range p.entries {
		other := e.key
		n := in.objects.nads.get(other.nad())
		if other == k || n == nil || !n.ours || podnet.Prefix(other.nadKey) != podnet.Prefix(k.nadKey) {
			continue
		}
		if has := in.rows.get(other).present; has || !in.rows.get(k).present && other.nadKey < k.nadKey {
			return other, true
		}
	}
	return key{}, false
}
