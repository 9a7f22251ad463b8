// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestDHCPForOtherClients has a pod and a guest lease addresses for other MAC addresses, by broadcast and as relay agents.
func TestDHCPForOtherClients(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--no-ping"}}})
	earlier := w.startPodAndGuest("earlier", nil)
	w.restartWithRecordsOfV030()
	for _, m := range earlier {
		w.waitForLeasesOfOthers(m)
	}

	client := w.attachMember("default", "client", 0, nil)
	server := w.attachMember("default", "server", 0, nil)
	w.send(server.station, broadcast, offerFrame(broadcast, server.mac, server.addr, "offer"))
	later := w.startPodAndGuest("later", nil)
	for _, m := range later {
		discover, err := dhcpv4.NewDiscovery(otherClientOf(m, 0), dhcpv4.WithBroadcast(true))
		w.must(err)
		w.sendDHCP(m, discover)
	}
	for _, m := range append(later, server) {
		w.waitForPodEvent(m.pod, podevent.DHCPMessageDropped, "trace shows what to do")
		if strings.Contains(w.Lab.DHCP.Log(), otherClientOf(m, 0).String()) {
			t.Errorf("the server has got the DISCOVER of %s for another client", m.pod.Name)
		}
	}
	w.assertNoEvent(client.pod, podevent.DHCPMessageDropped)
}

// TestDHCPForOtherClientsAllowed allows it for the whole network.
func TestDHCPForOtherClientsAllowed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--no-ping"}}})
	w.lan = w.lanWith(map[string]any{"allowDHCPServer": true})
	w.must(w.PutNetwork(w.lan))
	for _, m := range w.startPodAndGuest("allowed", nil) {
		w.waitForLeasesOfOthers(m)
	}
}

// restartWithRecordsOfV030 restarts the first node's daemon as if v0.3.0 had attached its pods. Their strict nftables rules
// are still in place, as after an upgrade by way of v0.4.0.
func (w *world) restartWithRecordsOfV030() {
	w.t.Helper()
	w.must(w.StopNode(0, syscall.SIGTERM))
	paths, err := filepath.Glob(filepath.Join(w.StateDir(0), "attachments/*.json"))
	w.must(err)
	for _, path := range paths {
		record, err := os.ReadFile(path)
		w.must(err)
		w.must(os.WriteFile(path, bytes.ReplaceAll(record, []byte(`,"router_known":true`), nil), 0o600))
	}
	w.must(w.StartNode(w.t.Context(), 0))
}
