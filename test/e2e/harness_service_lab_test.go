//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// serviceWorld has DHCP servers whose scope a scenario edits.
type serviceWorld struct {
	*world
	service *lab.DHCPService
	scope   lab.Scope
}

// newServiceWorld starts no server yet.
func newServiceWorld(t *testing.T, nodes int, config lab.ServiceConfig) *serviceWorld {
	return newWorld(t, site.Options{Lab: lab.Options{Nodes: nodes}}).withService(config)
}

// withService replaces the lab's dnsmasq by a service that has no running server yet.
func (w *world) withService(config lab.ServiceConfig) *serviceWorld {
	w.must(w.Lab.DHCP.Stop())
	config.Name = "site"
	config.GatewayNetns = w.Lab.PhysNetns()
	service, err := w.Lab.NewDHCPService(w.t.Context(), config)
	w.must(err)
	return &serviceWorld{world: w, service: service}
}

func (w *serviceWorld) startServer(machine int) {
	w.t.Helper()
	w.must(w.service.Start(w.t.Context(), machine, w.scope))
}

// replaceReservations restarts the first server with these reservations.
func (w *serviceWorld) replaceReservations(reservations ...lab.Reservation) {
	w.t.Helper()
	w.must(w.service.Stop(0))
	w.scope.Reservations = reservations
	w.startServer(0)
}

// bootClient boots a VM's guest with a kind of DHCP client, and sets the VM's address to the one that the client gets.
func (w *world) bootClient(v *vm, kind string) (*lab.Guest, *lab.DHCPClient) {
	w.t.Helper()
	g := w.addGuest(v)
	client, err := w.Lab.NewDHCPClient(kind, v.machine.Name)
	w.must(err)
	w.must(client.Start(g.Netns))
	v.addr, err = client.Await(w.t.Context())
	w.must(err)
	return g, client
}

func macOfVM(name string) net.HardwareAddr {
	return podnet.DeriveVMMAC("site", "default", name, "default/lan")
}

// checkPingAnsweredBy pings an address from the physical network, and returns an error unless the host with a MAC address answers.
// It flushes the address from that host's neighbor cache, and the kernel then drops the packets that wait for ARP. So pings
// that must not be lost meanwhile have to come from another host, see addSiteHost.
func (w *world) checkPingAnsweredBy(addr netip.Addr, mac net.HardwareAddr) error {
	const script = "ip neighbor flush to $0; ping -qc1 -w5 $0; ip neighbor show to $0"
	out, err := w.Lab.InPhys(w.t.Context(), "sh", "-ec", script, addr.String()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("nobody answers at %s: %w: %s", addr, err, out)
	}
	if !strings.Contains(string(out), mac.String()) {
		return fmt.Errorf("another host than %s answers at %s: %s", mac, addr, out)
	}
	return nil
}

func (w *world) waitForPingAnsweredBy(addr netip.Addr, mac net.HardwareAddr) {
	w.t.Helper()
	poll.Eventually(w.t, func() error { return w.checkPingAnsweredBy(addr, mac) })
}

// startPair starts both servers as a pair, and waits until they work together.
func (w *serviceWorld) startPair() {
	w.t.Helper()
	w.scope.Paired = true
	w.startServer(0)
	w.startServer(1)
	w.must(w.service.AwaitPair(w.t.Context()))
}
