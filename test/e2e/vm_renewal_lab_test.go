//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// briefLease is the lease time in tests of guests that don't renew.
const briefLease = 8 * time.Second

func newBriefLeaseWorld(t *testing.T) (*world, *lab.Kea) {
	w := newWorld(t, site.Options{})
	kea, err := w.Lab.StartKea(t.Context(), briefLease)
	w.must(err)
	return w, kea
}

func TestStaticGuestKeepsLease(t *testing.T) {
	t.Parallel()
	w, _ := newBriefLeaseWorld(t)
	v := w.newVM("vm1", 0)
	g := w.bootStaticGuest(v)
	w.outliveLeases(v)
	w.waitForGuestReachable(g, v.addr)
	w.waitForRenewer(v, "node")
	w.waitForReport(0, w.traceArgs(v.pod, 0), "the node renews the lease")
}

// TestStaticGuestBehindMACVerification has the switch drop a guest's requests unless they come from its MAC address.
func TestStaticGuestBehindMACVerification(t *testing.T) {
	t.Parallel()
	w, _ := newBriefLeaseWorld(t)
	v := w.newVM("vm1", 0)
	w.runInPhys(fmt.Sprintf(`nft 'table bridge snooping {
		chain c {
			type filter hook prerouting priority 0
			udp dport 67 @th,288,48 %#x ether saddr != %s drop
		}
	}'`, []byte(v.mac), v.mac))
	g := w.bootStaticGuest(v)
	w.waitForGuestReachable(g, v.addr)
	w.outliveLeases(v)
	w.outliveLeases(v)
	w.waitForGuestReachable(g, v.addr)
	w.waitForRenewer(v, "node")
}

func TestStaticGuestKeepsLeaseOnLayer2(t *testing.T) {
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1}})
	kea, err := w.Lab.Overlay.StartKea(t.Context(), 3*time.Second, 4*time.Second)
	w.must(err)
	w.must(kea.SetLeaseTime(t.Context(), 2*briefLease))
	v := w.newVM("vm1", withoutUplink)
	g := w.bootStaticGuest(v)
	w.runIn(g.Netns, "ip", "route", "add", "default", "via", w.Lab.Overlay.Router.String())
	w.outliveLeases(v)
	w.must(kea.LoseLeases(t.Context()))
	w.outliveLeases(v)
	w.waitForGuestReachable(g, v.addr)
}

// TestStaticGuestRegainsLease has the server return without its leases, after that of the guest has expired.
func TestStaticGuestRegainsLease(t *testing.T) {
	t.Parallel()
	w, kea := newBriefLeaseWorld(t)
	v := w.newVM("vm1", 0)
	g := w.bootStaticGuest(v)
	w.waitForGuestReachable(g, v.addr)
	w.must(kea.Stop())
	w.waitForOverdueLease(v)
	w.assertPing(physicalNetwork, v.addr.Addr().String())
	w.must(kea.LoseLeases(t.Context()))
	w.outliveLeases(v)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	w.waitForGuestReachable(g, v.addr)
}

// TestAuditedGuestRegainsLease is TestStaticGuestRegainsLease for a port without port security.
func TestAuditedGuestRegainsLease(t *testing.T) {
	t.Parallel()
	for server, seconds := range map[string]int{lab.ServerDnsmasq: 120, lab.ServerKea: 40, lab.ServerDhcpd: 40} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			w := &siteWorld{world: newWorld(t, site.Options{})}
			w.startServer(lab.SiteConfig{Kind: server, LeaseSeconds: seconds, Cautious: true})
			w.setPortSecurity("lan", "default", "Audit")
			v := w.newVM("vm1", 0)
			w.waitForAuditedPorts(v.pod, 1)
			g := w.bootStaticGuest(v)
			w.waitForGuestReachable(g, v.addr)
			w.must(w.server.Stop(t.Context()))
			w.waitForOverdueLease(v)
			w.startServer(w.config)
			w.outliveLeases(v)
			poll.Eventually(t, poll.True("the lease to be back", func() bool {
				e, _ := w.entry(v.pod, "default/lan")
				return e.DHCP.State == podnet.StateBound && e.Leased() == v.addr
			}))
			w.waitForRenewer(v, "node")
		})
	}
}

func TestPausedGuestKeepsLease(t *testing.T) {
	t.Parallel()
	w, kea := newBriefLeaseWorld(t)
	v := w.newVM("vm1", 0)
	g := w.bootGuestOnline(v)
	w.must(g.Signal(syscall.SIGSTOP))
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "arp", "off")
	w.outliveLeases(v)
	w.outliveLeases(v)

	w.runIn(g.Netns, "ip", "link", "set", "eth0", "arp", "on")
	w.assertPing(g.Netns, w.Lab.Phys.Gateway.String())
	w.must(kea.SetLeaseTime(t.Context(), time.Hour))
	w.must(g.Signal(syscall.SIGCONT))
	w.must(g.Renew())
	w.waitForRenewer(v, "guest")
}

// TestMissedRenewal has a guest renew while the node daemon is down. That returns before or after the end of the old lease.
func TestMissedRenewal(t *testing.T) {
	t.Parallel()
	for name, downtime := range map[string]time.Duration{"restart": 0, "outage": briefLease} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, kea := newBriefLeaseWorld(t)
			v := w.newVM("vm1", 0)
			g := w.bootGuestOnline(v)
			w.waitForVMAddress(v, podnet.StateBound, v.addr)
			w.must(w.StopNode(0, syscall.SIGTERM))
			w.must(kea.SetLeaseTime(t.Context(), time.Hour))
			w.must(g.Renew())
			w.waitForDHCPEvent(g, v.addr, "renew", 1)
			time.Sleep(downtime)
			w.must(w.StartNode(t.Context(), 0))
			poll.Eventually(t, poll.True("the entry to have the long lease", func() bool { return time.Until(w.leaseEnd(v)) > time.Minute }))
			w.assertNoEvent(v.pod, podevent.DHCPLeaseLost)
			w.waitForGuestReachable(g, v.addr)
		})
	}
}

// loseFirstRequests makes the switch drop the next DHCP message from each MAC address.
func (w *world) loseFirstRequests() {
	w.t.Helper()
	w.runInPhys(`nft 'table bridge lossy {
		set seen { type ether_addr; flags dynamic; }
		chain c {
			type filter hook prerouting priority 0
			udp dport 67 ether saddr != @seen add @seen { ether saddr } drop
		}
	}'`)
}

// TestManyStaticGuestsKeepLeases has all leases of a full node come due at once, because its daemon was down. Each renewal
// then needs a retransmission, so they compete for the frame budget.
func TestManyStaticGuestsKeepLeases(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	const guests, leaseTime = 40, 40 * time.Second
	w := newWorld(t, site.Options{})
	_, err := w.Lab.StartKea(t.Context(), leaseTime)
	w.must(err)
	var vms []*vm
	for i := range guests {
		v := w.newVM(fmt.Sprint("vm", i), 0)
		w.bootStaticGuest(v)
		vms = append(vms, v)
	}
	w.outliveLeases(vms...)
	w.must(w.StopNode(0, syscall.SIGKILL))
	time.Sleep(leaseTime)
	w.loseFirstRequests()
	w.must(w.StartNode(t.Context(), 0))
	began := time.Now()
	for _, v := range vms {
		poll.Eventually(t, poll.True("a renewal for "+v.pod.Name, func() bool { return w.leaseEnd(v).After(began) }))
	}
	t.Logf("%d leases were renewed within %v", guests, time.Since(began).Round(time.Millisecond))
	w.outliveLeases(vms...)
	for _, v := range vms {
		w.assertPing(physicalNetwork, v.addr.Addr().String())
	}
}
