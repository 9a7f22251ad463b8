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
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: nodes}})
	w.must(w.Lab.DHCP.Stop())
	config.Name = "site"
	config.GatewayNetns = w.Lab.PhysNetns()
	service, err := w.Lab.NewDHCPService(t.Context(), config)
	w.must(err)
	return &serviceWorld{world: w, service: service}
}

func (w *serviceWorld) startServer(machine int) {
	w.t.Helper()
	w.must(w.service.Start(w.t.Context(), machine, w.scope))
}

func macOfVM(name string) net.HardwareAddr {
	return podnet.DeriveVMMAC("site", "default", name, "default/lan")
}

// checkPingAnsweredBy pings an address from the physical network, and returns an error unless the host with a MAC address answers.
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
