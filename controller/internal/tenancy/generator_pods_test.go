// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const vmLabel = "vm.kubevirt.io/name"

func (g *generator) pod() step { return g.start(g.ref(object.KindPod), map[string]string{}) }

func (g *generator) vm() step {
	o := g.ref(object.KindPod)
	g.guest = o.Name
	return g.start(o, map[string]string{vmLabel: o.Name})
}

// start returns the step that creates a pod, which replaces any other with its name.
func (g *generator) start(o object.Ref, labels map[string]string) step {
	labels["app"] = g.pick("web", "db")
	w := workload{labels: labels, nad: g.usableNAD(), http: oneOf[int32](g.Rand, 80, 8080)}
	if !w.isVM() || g.oneIn(3) {
		w.lease = hostAddr(oneOf(g.Rand, g.anyHost(), 100+g.IntN(8), 100+g.IntN(8)))
	}
	mac := fmt.Sprintf("0a:00:00:00:%02x:%x", len(g.tenant), o.Name)
	if g.oneIn(5) {
		mac = "0a:00:00:00:00:01"
	}
	entry := fmt.Sprintf(`{"mac_address":%q,"ipam_mode":"dhcp","dhcp":{"broadcast":true,"ipv6":true%s}%s}`,
		mac, g.clientID(w.isVM()), g.request(w.isVM()))
	w.annotation = fmt.Sprintf(`{%q:%s}`, w.nad, entry)
	text := fmt.Sprintf("starts %s with the labels %v and http on port %d: %s", o, labels, w.http, w.annotation)
	if w.lease.IsValid() {
		text += ", to which DHCP offers " + w.lease.String()
	}
	return g.change(text, func(c *cluster) { c.start(o, w) })
}

// clientID returns the field of an entry with a DHCP client identifier, or "". Pods and guests never get the same one,
// because by design the identifier from a pod's NAD wins against a guest that has chosen it.
func (g *generator) clientID(isVM bool) string {
	if isVM {
		return g.rarely("", `,"client_id":"766d"`)
	}
	return g.rarely("", `,"client_id":"706f64"`)
}

// request returns the field of an entry that asks for static addresses or privileges, or "".
func (g *generator) request(isVM bool) string {
	const privileges = `"appliance":{"all":true}`
	if isVM && !g.oneIn(3) {
		return `,"static":{` + privileges + "}"
	}
	if g.granted == 0 && !g.oneIn(4) {
		return ""
	}
	return g.pick("", fmt.Sprintf(`,"static":{%q:[%q]%s}`, g.pick("addresses", "virtual_ips"), g.address(), g.pick("", ","+privileges)))
}

func hostAddr(host int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(host)}) }

func (g *generator) address() netip.Addr {
	if g.oneIn(10) {
		return netip.MustParseAddr(fmt.Sprint("2001:db8::", g.anyHost()))
	}
	if g.granted > 0 && !g.oneIn(4) {
		return hostAddr(g.granted)
	}
	return hostAddr(g.anyHost())
}

// claim returns a step in which a guest uses an address, or a further MAC address.
func (g *generator) claim() step {
	if g.guest == "" {
		return g.vm()
	}
	o := object.Pod(g.tenant + "/" + g.guest)
	if g.oneIn(5) {
		s := podnet.Station{MAC: g.pick("0a:00:00:00:00:01", "02:00:00:00:00:02"), State: podnet.StateBound, Addr: onLink(hostAddr(g.anyHost()))}
		return g.change(fmt.Sprintf("has the guest in %s bridge %s with %s", o, s.MAC, s.Addr), func(c *cluster) { c.bridge(o, s) })
	}
	a := g.address()
	return g.change(fmt.Sprintf("has the guest in %s claim %s", o, a), func(c *cluster) { c.claim(o, a) })
}

func (g *generator) migration() step {
	if g.guest == "" {
		return g.vm()
	}
	o := object.Pod(g.tenant + "/" + g.guest)
	return g.change("begins to migrate the guest in "+o.String(), func(c *cluster) { c.migrate(o) })
}
