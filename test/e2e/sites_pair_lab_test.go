//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSiteKeaLoadBalancing tries what the manual says about a pair that chooses a client's server and pool by its client identifier.
// Every guest must be reachable, whether or not it gets the ADD's address.
func TestSiteKeaLoadBalancing(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const guests = 6
	for name, c := range map[string]struct {
		isStandby, isReserved, isRestarted bool
		ipam                               podnet.IPAM
		// keep says for each kind of client identifier whether all guests get the ADD's address.
		keep map[string]bool
	}{
		"match by MAC":  {keep: map[string]bool{"none": true, "mac": false, "duid": false}},
		"second start":  {isRestarted: true, keep: map[string]bool{"mac": true, "duid": true}},
		"guestClientID": {ipam: podnet.IPAM{GuestClientID: "mac"}, keep: map[string]bool{"none": false, "mac": true, "duid": false}},
		"answer":        {ipam: podnet.IPAM{Answer: podnet.AnswerOVN}, keep: map[string]bool{"mac": true, "duid": true}},
		"reservations":  {isReserved: true, keep: map[string]bool{"mac": true, "duid": true}},
		"hot standby":   {isStandby: true, keep: map[string]bool{"mac": true, "duid": true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerKea, Relayed: true})
			w.setIPAM(c.ipam)
			w.scope = lab.Scope{LeaseTime: time.Hour, T1: 30 * time.Minute, T2: 50 * time.Minute, ByMAC: true, Balanced: !c.isStandby, Pools: w.splitPool(100)}
			for identifier := range c.keep {
				for i := 0; c.isReserved && i < guests; i++ {
					addr := w.Lab.Phys.Host(50 + byte(len(w.scope.Reservations)))
					w.scope.Reservations = append(w.scope.Reservations, lab.Reservation{MAC: macOfVM(fmt.Sprint(identifier, i)), Addr: addr})
				}
			}
			w.startPair()
			for identifier, want := range c.keep {
				kept := 0
				for i := range guests {
					args := map[string][]string{"none": {"-C"}, "duid": duidArgs(byte(i))}[identifier]
					v := w.newVM(fmt.Sprint(identifier, i), 0)
					g, addr := w.bootWithArgs(v, args)
					if c.isRestarted {
						v = w.restartVM(v, g, addr)
						_, addr = w.bootWithArgs(v, args)
					}
					if addr == v.addr {
						kept++
					}
				}
				t.Logf("client identifier %s: %d of %d guests get the ADD's address", identifier, kept, guests)
				if (kept == guests) != want {
					t.Errorf("client identifier %s: all guests should get the ADD's address: %v", identifier, want)
				}
			}
		})
	}
}

// bootWithArgs boots a guest with these arguments of udhcpc, and returns it with its address once that is reachable.
func (w *world) bootWithArgs(v *vm, args []string) (*lab.Guest, netip.Prefix) {
	w.t.Helper()
	g := w.addGuest(v)
	addr := w.restartDHCPClient(g, 1, args...)
	w.waitForPingAnsweredBy(addr.Addr(), v.mac)
	return g, addr
}

// restartVM stops a VM whose guest has an address, and starts it in a new pod.
func (w *world) restartVM(v *vm, g *lab.Guest, addr netip.Prefix) *vm {
	w.t.Helper()
	v.addr = addr
	w.waitForVMAddress(v, podnet.StateBound, addr)
	w.waitForStoredLease(v)
	w.must(g.Stop(w.t.Context()))
	worldNode{w, v.node}.deleteLauncher(v, corev1.PodSucceeded)
	return w.startVM(v.machine, v.node)
}

// TestSiteKeaFailback has pods with leases of a standby, which drops their renewals once the primary has returned. They must
// turn to the primary long before T2, and nothing may be reported as a risk.
func TestSiteKeaFailback(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerKea, Relayed: true})
	w.scope = lab.Scope{LeaseTime: time.Hour, T1: 10 * time.Second, T2: 50 * time.Minute, Pools: w.splitPool(100)}
	w.startPair()
	w.must(w.service.Stop(0))
	w.must(w.service.AwaitTakeover(t.Context(), 1))
	var pods []*member
	for i := range 8 {
		pods = append(pods, w.attachMember("default", fmt.Sprint("web", i), 0, nil))
		w.waitForServerID(pods[i].pod, "default/lan", w.service.Addr(1))
	}

	w.startServer(0)
	w.must(w.service.AwaitPair(t.Context()))
	w.eventually(func() string {
		waiting := ""
		for name, a := range w.statusByPod(0) {
			if slices.ContainsFunc(a.Findings, func(f finding.Finding) bool { return f.Impact != finding.Advice }) {
				t.Fatalf("%s has the findings %+v", name, a.Findings)
			}
			if a.Server != w.service.Addr(0).String() {
				waiting += fmt.Sprintf("the lease of %s is from %s. ", name, a.Server)
			}
		}
		return waiting
	})
	for _, m := range pods {
		w.must(w.checkPingAnsweredBy(m.addr, m.mac))
	}
}
