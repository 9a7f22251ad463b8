//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSitesRenewalForGuests has guests that never renew, through a migration and a restart of the daemon. They must keep
// their addresses and their names in DNS, and their own clients must get the same leases afterwards.
func TestSitesRenewalForGuests(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst, testenv.MoreCases)
	t.Parallel()
	leaseSeconds := map[string]int{lab.ServerKea: 40, lab.ServerDhcpd: 40}
	if testenv.AllCases(t) {
		leaseSeconds[lab.ServerDnsmasq] = 120
	}
	for server, seconds := range leaseSeconds {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			w := &siteWorld{world: newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})}
			w.testRenewalForGuests(lab.SiteConfig{Kind: server, LeaseSeconds: seconds})
		})
	}
}

func (w *siteWorld) testRenewalForGuests(config lab.SiteConfig) {
	clients := map[string][]string{
		"duid":  append(duidArgs(1), "-x", "hostname:own-duid"),
		"no-id": {"-C", "-x", "hostname:own-no-id"},
		"fqdn":  {"-F", "own-fqdn"},
	}
	reserved := podnet.DeriveVMMAC("site", "default", "static", "default/lan")
	config.Reservations = []lab.Reservation{{MAC: reserved, Addr: w.Lab.Phys.Host(50)}}
	w.startServer(config)
	vms := map[string]*vm{"static": w.newVM("static", 0)}
	guests := map[string]*lab.Guest{"static": w.bootStaticGuest(vms["static"])}
	for name, args := range clients {
		vms[name] = w.newVM(name, 0)
		guests[name] = w.addGuest(vms[name])
		w.must(guests[name].LinkUp(w.t.Context()))
		w.leaseOnce(vms[name], guests[name], args...)
		w.runIn(guests[name].Netns, "ip", "addr", "add", vms[name].addr.String(), "dev", "eth0")
	}
	outlive := func() {
		w.t.Helper()
		w.outliveLeases(slices.Collect(maps.Values(vms))...)
		for _, v := range vms {
			w.assertPing(physicalNetwork, v.addr.Addr().String())
		}
		for name := range clients {
			host := &siteHost{DHCPClient: &lab.DHCPClient{Kind: name, HostName: "own-" + name}, addr: vms[name].addr}
			w.eventually(func() string { return w.dnsMismatch(host) })
		}
	}
	outlive()

	var sources []*vm
	for name, v := range vms {
		sources = append(sources, v)
		vms[name] = moveGuest(guests[name], v, worldNode{w.world, 0}, worldNode{w.world, 1}, name+"-target")
	}
	outlive()
	w.must(w.StopNode(1, syscall.SIGKILL))
	w.must(w.StartNode(w.t.Context(), 1))
	outlive()
	outlive()
	for _, v := range sources { // The node that a guest has left neither renews its lease nor ends its address.
		if end := w.leaseEnd(v); end.After(time.Now()) {
			w.t.Errorf("the guest has left %s, which still has a lease until %v", v.pod.Name, end)
		}
	}
	for name, args := range clients {
		w.leaseOnce(vms[name], guests[name], args...)
	}
}
