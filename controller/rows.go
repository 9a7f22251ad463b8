// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// held is the relevant part of a group's rows in the database.
type held struct {
	present bool
	network string
	// mac is a port's MAC address. addrs are its IP addresses, separated by spaces.
	mac, addrs string
	// client is a port's DHCP client identifier; "" for the default.
	client string
	// open means that port_security allows the port all IPv4 addresses, disabled that
	// OVN forwards nothing for it.
	open, disabled bool
	// options is the UUID of the row with which OVN answers the port's guest; "" for none.
	options string
	// guest means that the port is that of a virtual machine's guest.
	guest bool
	// bound means that OVN has bound the port, as the northbound database says.
	bound bool
	// plugin is the plugin type that has written a switch or port.
	plugin string
	// settings are those of a network.
	settings settings
}

// inherited reports whether a port is still as OVN-Kubernetes has made it.
func (h held) inherited() bool { return h.present && h.plugin == "" }

func (h held) hasAddr(a netip.Addr) bool {
	return slices.Contains(strings.Fields(h.addrs), a.String())
}

// leased returns the IPv4 addresses.
func (h held) leased() []netip.Addr {
	var out []netip.Addr
	for text := range strings.FieldsSeq(h.addrs) {
		if a, err := netip.ParseAddr(text); err == nil && a.Is4() {
			out = append(out, a)
		}
	}
	return out
}

// existingRows has what the database holds, as last seen.
type existingRows struct {
	*facts[key, held]
	// These find ports.
	byMAC, byClient, byNetwork index[key]
	byOptions                  index[key] // by the UUID of their DHCP_Options row
	// These find names.
	networksByNAD, nadsByNetwork       index[string] // those that have ports
	networksBySwitch, networksByPolicy index[string]

	portGauge *prometheus.GaugeVec // counts the ports, by security
}

func newExistingRows(d *derivations) *existingRows {
	ports, names := func() index[key] { return newIndex[key](d) }, func() index[string] { return newIndex[string](d) }
	return &existingRows{
		newFacts[key, held](d), ports(), ports(), ports(), ports(), names(), names(), names(), names(), newPortGauge(),
	}
}

func (in *inputs) observe(k key, owned nbdb.Rows) { in.hold(k, in.heldIn(k, owned)) }

// wrote records what was written for a group. A write doesn't change whether OVN has bound a port.
func (in *inputs) wrote(k key, rows nbdb.Rows) {
	now := in.heldIn(k, rows)
	now.bound = now.present && in.rows.peek(k).bound
	in.hold(k, now)
}

func (in *inputs) hold(k key, now held) {
	old := in.rows.peek(k)
	if old == now {
		return
	}
	if k.isPort() && !old.present {
		in.former.rememberRow(k, now)
	}
	if now.present {
		in.derivations.begin(k)
	}
	in.rows.set(k, now, now.present)
	if now.present {
		in.countHeld(k, now, +1) // first, so that nothing seems to change that stays the same
	} else {
		in.learner.flooding.set(k, time.Time{}, false) // the next port of this name is another one
	}
	if old.present {
		in.countHeld(k, old, -1)
	}
}

// countHeld adds existing rows to the indexes if n is 1, and removes them if n is -1.
func (in *inputs) countHeld(k key, h held, n int) {
	all, rows := in.ports, in.rows
	switch k.group {
	case groupNetwork:
		rows.networksBySwitch.add(podnet.SwitchName(k.network), k.network, n)
	case groupPolicy:
		rows.networksByPolicy.add(k.policyObject().String(), k.network, n)
	}
	if !k.isPort() {
		return
	}
	rows.portGauge.WithLabelValues(h.security()).Add(float64(n))
	all.byPod.add(k.podName(), k, n)
	all.byNAD.add(k.nad(), k, n)
	rows.byNetwork.add(h.network, k, n)
	rows.networksByNAD.add(k.nad(), h.network, n)
	rows.nadsByNetwork.add(h.network, k.nad(), n)
	all.byMAC.add(h.mac, k, n)
	rows.byMAC.add(h.mac, k, n)
	if h.client != "" {
		all.byClient.add(h.client, k, n)
		rows.byClient.add(h.client, k, n)
	}
	if h.options != "" {
		rows.byOptions.add(h.options, k, n)
	}
	for a := range strings.FieldsSeq(h.addrs) {
		all.byIP.add(a, k, n)
	}
}

func (in *inputs) heldIn(k key, owned nbdb.Rows) held {
	h := held{present: !owned.Empty()}
	for _, s := range owned.Switches {
		h.settings = parseSettings(s.ExternalIDs[idSettings])
		h.plugin = s.ExternalIDs[idPlugin]
	}
	if !k.isPort() {
		return h
	}
	for _, p := range owned.Ports {
		h.network, h.client, h.bound = networkIn(p.ExternalIDs), p.ExternalIDs[idClient], p.Up
		h.plugin = p.ExternalIDs[idPlugin]
		h.options = p.DHCPv4Options
		h.disabled, h.guest = p.Enabled != nil && !*p.Enabled, p.Options[optionNoAnnouncement] == "true"
		// A disabled port has no addresses, but port security has its MAC address.
		if own := slices.Concat(p.Addresses, p.PortSecurity); len(own) > 0 {
			h.mac, h.addrs, _ = strings.Cut(own[0], " ")
		}
		h.open = isOpen(p.PortSecurity)
	}
	return h
}

// isOver reports whether a group has no rows and will get none. A group that has none at the moment
// may get some later, such as a QoS without an address.
func (in *inputs) isOver(k key, now outcome) bool {
	if in.rows.peek(k).present || now.keep || !now.rows.Empty() {
		return false
	}
	switch p := in.objects.pods.peek(k.podName()); {
	case k.isPort() && p != nil:
		_, wanted := p.entry(k)
		return !wanted
	case k.group == groupQoS:
		return in.policyObjects.compiled.peek(k).object == nil
	}
	return true
}
