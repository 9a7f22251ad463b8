//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// siteCase is what a server has for a machine before it starts.
type siteCase struct {
	name                     string
	reserved, noPool, leased bool
	// always is the server with which the case runs in CI.
	always string
}

var siteCases = []siteCase{
	{name: "pool", always: lab.ServerDnsmasq},
	{name: "reservation", reserved: true, always: lab.ServerKea},
	{name: "reservations only", reserved: true, noPool: true},
	{name: "existing lease", leased: true, always: lab.ServerDhcpd},
	{name: "existing lease, reservations only", reserved: true, noPool: true, leased: true, always: lab.ServerKea},
}

// TestSites runs each client on a plain port of the physical network, and then as a guest, each time with a new
// server. Both must end alike. What the ADD has found must be as the table in README.md says.
func TestSites(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	docs, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, server := range siteServers {
		for _, c := range siteCases {
			if c.always != server && !testenv.AllCases(t) {
				continue
			}
			t.Run(server+"/"+c.name, func(t *testing.T) {
				t.Parallel()
				w := newSiteWorld(t)
				w.runCase(server, c, w.bootOnPlainPort)
				row := fmt.Sprintf("| %s | %s |", server, c.name)
				for _, h := range w.runCase(server, c, w.bootAsGuest) {
					if h.vm.addr == h.addr {
						row += " same |"
						continue
					}
					row += " follows |"
					w.waitForPodEvent(h.vm.pod, watcher.ReasonClientIDDiffers, "ignore-client-uids true")
				}
				t.Log(row)
				if !strings.Contains(string(docs), row+"\n") {
					t.Errorf("test/e2e/README.md lacks the row %s", row)
				}
			})
		}
	}
}

// runCase starts a server, and boots a machine with each client. Each must get the address that is reserved
// for it or that it had, if there is one.
func (w *siteWorld) runCase(server string, c siteCase, boot func(*siteHost)) []*siteHost {
	w.t.Helper()
	hosts := w.newHosts(siteClients...)
	config := lab.SiteConfig{Kind: server, NoPool: c.noPool}
	if c.reserved {
		config.Reservations = w.reserve(hosts)
	}
	w.startServer(config)
	if c.leased {
		w.runHosts(hosts, w.bootOnPlainPort) // as on another hypervisor
	}
	w.runHosts(hosts, boot)
	w.must(w.server.Stop(w.t.Context()))
	return hosts
}
