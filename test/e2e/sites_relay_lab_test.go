//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// relayWorld is a world whose DHCP servers are behind a relay, and in which OVN answers guests.
type relayWorld struct {
	*world
	relay *lab.Relay
}

func newRelayWorld(t *testing.T) relayWorld {
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "answer": "ovn"}})
	w.must(w.PutNetwork(w.lan))
	relay, err := w.Lab.StartRelay(t.Context())
	w.must(err)
	return relayWorld{w, relay}
}

func (w relayWorld) startPair(config lab.PairConfig) *lab.Pair {
	w.t.Helper()
	pair, err := w.relay.StartPair(w.t.Context(), config)
	w.must(err)
	return pair
}

// leaseStatus returns what the annotation says of a machine's lease.
func (w relayWorld) leaseStatus(v *vm) podnet.DHCPStatus {
	e, _ := w.entry(v.pod, "default/lan")
	return e.DHCP
}

// waitForRenewal waits until the node has renewed a machine's lease. It must outlast what OVN gives the guest all the time.
func (w relayWorld) waitForRenewal(v *vm) podnet.DHCPStatus {
	w.t.Helper()
	first := w.leaseStatus(v)
	ctx, cancel := context.WithDeadline(w.t.Context(), first.Answer.End(first.Expires))
	defer cancel()
	var now podnet.DHCPStatus
	err := poll.Wait(ctx, poll.True("the renewal", func() bool {
		now = w.leaseStatus(v)
		return now.Expires.After(first.Expires)
	}))
	if err != nil {
		w.t.Errorf("the lease was not renewed while it outlasted what OVN gives the guest: %+v", first)
	}
	return now
}

// waitForSharedLease waits until the secondary knows of a machine's lease.
func (w relayWorld) waitForSharedLease(pair *lab.Pair, v *vm) {
	w.t.Helper()
	w.eventually(func() string {
		if addrs, err := pair.Leases(1, v.mac); !slices.Contains(addrs, v.addr.Addr().String()) {
			return fmt.Sprintf("the secondary has leases %v (%v), want %v", addrs, err, v.addr)
		}
		return ""
	})
}

// TestSiteRelayRoute: option 121 has only the server's subnet, so there is no default route. Renewals and RELEASEs
// take that route. The router gets another MAC address, so the source of the ACK is no way to the server.
func TestSiteRelayRoute(t *testing.T) {
	t.Parallel()
	w := newRelayWorld(t)
	route := fmt.Sprintf("--dhcp-option=option:classless-static-route,%v,%v", w.relay.Subnet, w.Lab.Phys.Gateway)
	server, err := w.relay.StartDnsmasq(t.Context(), route, "--dhcp-option=option:router", "--dhcp-option-force=58,5", "--dhcp-option-force=59,3600")
	w.must(err)
	awaitMore := func(kind string, addr netip.Prefix, do func()) {
		t.Helper()
		line := fmt.Sprintf("%s(eth0) %v ", kind, addr.Addr())
		before := strings.Count(server.Log(), line)
		do()
		w.eventually(func() string {
			if strings.Count(server.Log(), line) == before {
				return "the server has logged no further " + line
			}
			return ""
		})
	}
	v := w.newVM("vm1", 0)
	v.call.Command = "DEL"
	awaitMore("DHCPRELEASE", v.addr, func() { w.callCNI(0, v.call) })

	pod, netns := w.newPod("pod1", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))
	_, err = w.Lab.Kill("phys/dhcrelay") // Only unicasts reach the server from now on.
	w.must(err)
	awaitMore("DHCPACK", addr, func() {
		w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "link", "set", w.Lab.Phys.Bridge, "address", "02:00:0a:01:c0:01")))
	})
	awaitMore("DHCPRELEASE", addr, func() { w.callCNI(0, w.Attach("DEL", pod, w.lan, netns)) })
}

// TestSiteKeaStandby: the primary dies. A guest gets its address when the primary's lease would be nearly over.
func TestSiteKeaStandby(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	w := newRelayWorld(t)
	pair := w.startPair(lab.PairConfig{Kind: lab.ServerKea, LeaseTime: 600 * time.Second})
	v := w.newVM("vm1", 0)
	boot := time.After(450 * time.Second)
	w.waitForSharedLease(pair, v)
	w.must(pair.Kill(0))
	t.Log("the primary is down")
	if got := w.waitForRenewal(v).Server; got != w.relay.Servers[1] {
		t.Errorf("the lease is from %v, want the standby %v", got, w.relay.Servers[1])
	}
	<-boot
	w.waitForDHCPEvent(w.startGuest(v), v.addr, "bound", 1)
}

// TestSiteDhcpdFailover: a machine starts on a first lease of the MCLT, and gets the full time at its renewal.
func TestSiteDhcpdFailover(t *testing.T) {
	t.Parallel()
	for _, mclt := range []time.Duration{time.Minute, 5 * time.Minute} {
		t.Run(fmt.Sprint("mclt ", mclt), func(t *testing.T) {
			t.Parallel()
			w := newRelayWorld(t)
			w.startPair(lab.PairConfig{Kind: lab.ServerDhcpd, LeaseTime: 12 * time.Hour, MCLT: mclt})
			v := w.newVM("vm1", 0)
			if left := time.Until(w.leaseStatus(v).Expires); left > mclt {
				t.Fatalf("the first lease lasts %v, want at most %v", left, mclt)
			}
			g := w.startGuest(v)
			w.waitForDHCPEvent(g, v.addr, "bound", 1)
			if left := time.Until(w.waitForRenewal(v).Expires); left < 11*time.Hour {
				t.Errorf("the renewed lease lasts %v, want 12h", left)
			}
			w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
		})
	}
}

// TestSiteDhcpdPartnerDown: the secondary renews the primary's leases, and grants new machines only the MCLT.
func TestSiteDhcpdPartnerDown(t *testing.T) {
	t.Parallel()
	w := newRelayWorld(t)
	pair := w.startPair(lab.PairConfig{Kind: lab.ServerDhcpd, LeaseTime: 12 * time.Hour, MCLT: 2 * time.Minute})
	before := w.newVM("before", 0)
	w.waitForSharedLease(pair, before)
	w.must(pair.Kill(0))
	after := w.newVM("after", 0)
	if got := w.waitForRenewal(before).Server; got != w.relay.Servers[1] {
		t.Errorf("the lease is from %v, want the secondary %v", got, w.relay.Servers[1])
	}
	w.waitForPodEvent(after.pod, "DHCPLeaseShort", "2m0s")
	w.waitForDHCPEvent(w.startGuest(after), after.addr, "bound", 1)
}

// TestSiteLeaseTooShort: an ADD fails, and leaves no lease, if OVN can't answer from the offer.
func TestSiteLeaseTooShort(t *testing.T) {
	t.Parallel()
	w := newRelayWorld(t)
	pair := w.startPair(lab.PairConfig{Kind: lab.ServerKea, LeaseTime: 30 * time.Second})
	pod := w.putLauncher(w.machineOnLAN("short"), 0)
	w.assertCallFails(0, w.Attach("ADD", pod, w.lan, w.addNetns("short")), 7, `ipam.answer: "ovn" needs leases of at least 1m0s`, "30s")
	addrs, err := pair.Leases(0, podnet.DeriveVMMAC("site", "default", "short", "default/lan"))
	if err != nil || len(addrs) != 0 {
		t.Errorf("the server has leases %v (%v), want none", addrs, err)
	}
}
