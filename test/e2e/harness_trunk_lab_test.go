//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// siteVLAN is a tagged VLAN of the physical network, with its NAD.
type siteVLAN struct {
	id      int
	network site.Network
	// netns has the VLAN's gateway and DHCP server.
	netns   string
	gateway netip.Addr
	server  *lab.DHCPServer
}

// addSiteVLAN adds a VLAN to the site, and a NAD with the name vlanID.
func (w *world) addSiteVLAN(id byte, dnsmasqArgs ...string) siteVLAN {
	w.t.Helper()
	netns, server, err := w.Lab.AddSiteVLAN(w.t.Context(), id, dnsmasqArgs...)
	w.must(err)
	network := w.putFurtherNAD("default", netns, map[string]any{"name": netns, "vlanID": int(id)})
	return siteVLAN{int(id), network, netns, netip.AddrFrom4([4]byte{10, 2, id, 1}), server}
}

func (v siteVLAN) key() string    { return v.network.Namespace + "/" + v.network.Name }
func (v siteVLAN) device() string { return fmt.Sprint("eth0.", v.id) }

// trunkOf returns the value of trunk.Annotation for a machine's first NIC.
func trunkOf(nads ...string) string { return `{"nic1": ["` + strings.Join(nads, `", "`) + `"]}` }

func (w *world) machineWithTrunk(name string, nads ...string) *kubevirt.Machine {
	m := w.machineOnLAN(name)
	m.Annotations = map[string]string{trunk.Annotation: trunkOf(nads...)}
	return m
}

// leaseOnVLAN lets a guest lease on a VLAN, and waits until its entry has the address, and the gateway reaches that.
func (w *world) leaseOnVLAN(g *lab.Guest, v *vm, on siteVLAN) netip.Addr {
	w.t.Helper()
	addr, err := g.LeaseOnVLAN(w.t.Context(), on.id)
	w.must(err)
	w.eventually(func() string {
		if e, _ := w.entry(v.pod, on.key()); e.Leased() != addr || e.DHCP.State != podnet.StateBound {
			return fmt.Sprintf("the guest has %s on VLAN %d, and the entry is %+v", addr, on.id, e)
		}
		return ""
	})
	w.waitForPing(on.netns, addr.Addr().String())
	return addr.Addr()
}
