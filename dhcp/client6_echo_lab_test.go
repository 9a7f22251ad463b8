// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestEchoedAddressIsNoLease6 has a pod send each kind of DHCPv6 message just before the node's client, with its DUID and
// transaction ID, and with an address outside the pool. The client must never take that address.
func TestEchoedAddressIsNoLease6(t *testing.T) {
	for name, serve := range map[string]func(*network){"dnsmasq": (*network).serve6, "Kea": (*network).serveKea6} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t)
			n.enableIPv6()
			serve(n)
			link := n.link().raw()
			if err := link.SelectFamily(netip.IPv6Unspecified()); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			cfg := Config{IPv6: true, HardwareAddr: clientHW}
			own, err := newExchange(link, cfg).solicitAndRequest(ctx)
			if err != nil {
				t.Fatalf("%v; server's log:\n%s", err, n.read(n.log))
			}
			chosen := netip.MustParseAddr("2001:db8::20")
			for kind := dhcpv6.MessageTypeSolicit; kind <= dhcpv6.MessageTypeInformationRequest; kind++ {
				for _, server := range [][]byte{nil, own.ServerID} {
					pod := query6{kind: kind, addr: chosen, server: server, iaid: iaid(clientHW), client: Config{ClientID: own.ClientID}}
					lease, err := newExchange(&meddledLink{Link: link, pod: pod}, cfg).solicitAndRequest(ctx)
					if _, refused := errors.AsType[*rejectionError](err); err != nil && !refused { // a pod may spoil its own lease
						t.Fatalf("with a pod's %s: %v", kind, err)
					}
					if lease.Addr.Addr() == chosen {
						t.Errorf("with a pod's %s, the client takes %s", kind, chosen)
					}
				}
			}
		})
	}
}

// meddledLink sends a pod's message before each of the client's first two, which are its SOLICIT and its REQUEST.
type meddledLink struct {
	*rawlink.Link
	pod  query6
	sent int
}

func (l *meddledLink) Send(frame []byte) error {
	payload, _, _, ok := dhcpPayload(frame, dhcpv6.DefaultServerPort)
	if ok && l.sent < 2 {
		l.sent++
		l.pod.xid = dhcpv6.TransactionID(payload[1:])
		if err := l.Link.Send(frameToServers6(clientHW, withLifetimes(l.pod).ToBytes())); err != nil {
			return err
		}
	}
	return l.Link.Send(frame)
}

// withLifetimes returns a message that asks for Rapid Commit, and has the question's address with lifetimes of an hour.
func withLifetimes(q query6) *dhcpv6.Message {
	m := q.newMessage(0)
	ia := &dhcpv6.OptIANA{IaId: q.iaid}
	ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: q.addr.AsSlice(), PreferredLifetime: time.Hour, ValidLifetime: time.Hour})
	m.UpdateOption(ia)
	dhcpv6.WithRapidCommit(m)
	return m
}

// enableIPv6 gives the server's bridge IPv6 addresses, and the client as a neighbor.
func (n *network) enableIPv6() {
	n.t.Helper()
	n.ip("netns", "exec", n.server, "sh", "-c", "cd /proc/sys/net/ipv6/conf/br0; echo 1 >addr_gen_mode; echo 0 >disable_ipv6")
	n.ip("-n", n.server, "addr", "add", "fe80::1/64", "dev", "br0", "nodad")
	n.ip("-n", n.server, "addr", "add", "2001:db8::1/64", "dev", "br0", "nodad")
	n.ip("-n", n.server, "neigh", "add", ether.LinkLocal(clientHW).String(), "lladdr", clientHW.String(), "dev", "br0")
	n.await("the addresses", func() bool {
		out, err := exec.Command("ip", "-n", n.server, "-6", "-oneline", "addr", "show", "tentative").Output()
		return err == nil && len(out) == 0
	})
}

func (n *network) serve6() { n.serve("--dhcp-range=2001:db8::100,2001:db8::1ff,64,1h") }

func (n *network) serveKea6() {
	n.t.Helper()
	dir := n.t.TempDir()
	config := fmt.Sprintf(`{"Dhcp6": {
		"interfaces-config": {"interfaces": ["br0"]},
		"multi-threading": {"enable-multi-threading": false},
		"server-id": {"type": "LL", "persist": false},
		"lease-database": {"type": "memfile", "persist": false},
		"option-data": [{"name": "preference", "data": "255", "always-send": true}],
		"subnet6": [{"id": 1, "subnet": "2001:db8::/64", "interface": "br0", "rapid-commit": true, "pools": [{"pool": "2001:db8::100/120"}]}],
		"loggers": [{"name": "kea-dhcp6", "severity": "INFO", "output_options": [{"output": %q}]}]
	}}`, n.log)
	file := filepath.Join(dir, "config.json")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		n.t.Fatal(err)
	}
	// ld.so starts Kea without the AppArmor profile of its path, which doesn't allow the test's files.
	cmd := exec.Command("ip", "netns", "exec", n.server, "ld.so", "/usr/sbin/kea-dhcp6", "-c", file)
	cmd.Env = append(os.Environ(), "KEA_PIDFILE_DIR="+dir, "KEA_LOCKFILE_DIR=none", "KEA_DHCP_DATA_DIR="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	n.await("Kea serves", func() bool { return strings.Contains(n.read(n.log), "DHCP6_STARTED") })
}
