//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// contestSite is a site with two nodes, in which a server leases the address of a guest on the first to a workload on the second.
type contestSite struct {
	server   string
	hasZones bool
	// lacksProbes says that the nodes don't find out when they are cut off.
	lacksProbes bool
}

// onContestSites runs a scenario on the cheapest site, or with all cases on every combination and some further sites.
func onContestSites(t *testing.T, scenario func(*serviceWorld, contestSite), further ...contestSite) {
	sites := []contestSite{{server: lab.ServerKea}}
	if testenv.AllCases(t) {
		sites = append(sites, contestSite{server: lab.ServerKea, hasZones: true}, contestSite{server: lab.ServerDnsmasq}, contestSite{server: lab.ServerDnsmasq, hasZones: true})
		sites = append(sites, further...)
	}
	for _, s := range sites {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			scenario(s.start(t), s)
		})
	}
}

func (s contestSite) String() string {
	name := s.server + " in one zone"
	if s.hasZones {
		name = s.server + " in two zones"
	}
	if s.lacksProbes {
		name += " without probes"
	}
	return name
}

// start starts no server yet. The leases are as short as the server allows.
func (s contestSite) start(t *testing.T) *serviceWorld {
	o := site.Options{Lab: lab.Options{Nodes: 2}}
	if s.lacksProbes {
		o.NodeArgs = []string{"--no-site-probes"}
	}
	keepSetup(t, "each case has its own number of zones")
	if s.hasZones {
		o.Form = string(installation.Interconnect)
		o.Overlays = "../../deploy/overlays"
		o.Lab.ZonePerNode = true
		addAPI(t, &o)
	}
	w := newWorld(t, o).withService(lab.ServiceConfig{Kind: s.server})
	w.scope.LeaseTime = 20 * time.Second
	if s.server == lab.ServerDnsmasq {
		w.scope.LeaseTime = 2 * time.Minute
	}
	w.scope.T1 = w.scope.LeaseTime / 2
	w.scope.T2 = w.scope.LeaseTime * 3 / 4
	return w
}

// TestCutOffGuestHoldsUpNoPod has a node that loses its VLAN for longer than a lease. Its guest keeps the expired address, which the
// server then offers to a pod on another node.
func TestCutOffGuestHoldsUpNoPod(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	onContestSites(t, func(w *serviceWorld, s contestSite) {
		w.scope.Pools = []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(101)}}
		w.startServer(0)
		holder := w.newVM("holder", 0)
		w.waitForGuestReachable(w.bootStaticGuest(holder), holder.addr)
		w.waitForVMAddress(holder, podnet.StateBound, holder.addr)
		w.setUplink("down")
		w.waitForOverdueLease(holder)
		time.Sleep(2 * time.Second) // The server counts whole seconds from its reply.

		// The server chooses which of the two addresses it offers a pod first.
		for n := 0; !strings.Contains(w.service.Log(0), "DHCPDECLINE"); n++ {
			if n == 20 {
				w.t.Fatalf("no pod has declined %s", holder.addr)
			}
			pod, netns := w.newPod(fmt.Sprint("newcomer", n), 1)
			add := w.Attach("ADD", pod, w.lan, netns)
			w.addAsKubelet(add, s.lacksProbes)
			e, _ := w.entry(pod, "default/lan")
			if e.Leased() == holder.addr {
				w.t.Fatal("the pod has started with the guest's address")
			}
			w.waitForPingAnsweredBy(e.Leased().Addr(), e.MAC)
			w.callCNI(1, w.Attach("DEL", pod, w.lan, netns))
		}
		w.waitForVMAddress(holder, podnet.StateBound, holder.addr)
	}, contestSite{server: lab.ServerKea, lacksProbes: true})
}

// addAsKubelet repeats an ADD on the second node until it succeeds. restarts says that the daemon restarts after each failure.
func (w *serviceWorld) addAsKubelet(add site.Call, restarts bool) {
	w.t.Helper()
	del := add
	del.Command = "DEL"
	poll.Within(w.t, 2*poll.Timeout, func() error {
		_, err := w.CNI(w.t.Context(), 1, add)
		if err == nil {
			return nil
		}
		w.t.Log("an ADD has failed: ", err)
		w.callCNI(1, del)
		if restarts {
			w.must(w.StopNode(1, syscall.SIGKILL))
			w.must(w.StartNode(w.t.Context(), 1))
		}
		return err
	})
}

// TestNewOwnerOutranksAssumedLease moves the reservation of a guest that never renews, while its node daemon is down. When the daemon
// returns, it has to assume that the guest has just renewed. But the server has leased the address to the new owner by then.
func TestNewOwnerOutranksAssumedLease(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	onContestSites(t, func(w *serviceWorld, _ contestSite) {
		contested := w.hostPrefix(50)
		w.scope.Reservations = []lab.Reservation{{MAC: macOfVM("former"), Addr: contested.Addr()}}
		w.startServer(0)
		former := w.newVM("former", 0)
		g := w.addGuest(former)
		w.must(g.LinkUp(w.t.Context()))
		w.leaseOnce(former, g)
		w.runIn(g.Netns, "ip", "addr", "add", contested.String(), "dev", "eth0")
		w.waitForGuestReachable(g, contested)
		w.waitForVMAddress(former, podnet.StateBound, contested)

		w.must(w.StopNode(0, syscall.SIGTERM))
		w.replaceReservations(lab.Reservation{MAC: macOfVM("next"), Addr: contested.Addr()}, lab.Reservation{MAC: former.mac, Addr: contested.Addr().Next()})
		time.Sleep(time.Until(w.leaseEnd(former).Add(2 * time.Second))) // The server counts whole seconds from its reply.
		next := w.newVM("next", 1)
		nextGuest, _ := w.bootClient(next, lab.Udhcpc)
		w.waitForPodEvent(next.pod, podevent.AddressInUse, former.pod.Name)

		w.must(w.StartNode(w.t.Context(), 0))
		// If the address went to the new owner only at the end of the assumed lease, the former one would never be rejected.
		w.waitForPodEvent(former.pod, podevent.AddressInUse, next.pod.Name)
		w.waitForPingAnsweredBy(contested.Addr(), next.mac)
		end := w.leaseEnd(next)
		poll.Eventually(w.t, poll.True("a renewal", func() bool { return w.leaseEnd(next).After(end) }))
		w.waitForVMAddress(next, podnet.StateBound, contested)
		if addrs := w.runIn(nextGuest.Netns, "ip", "-4", "address"); !strings.Contains(addrs, contested.String()) {
			w.t.Errorf("the new owner has lost %s: %s", contested, addrs)
		}
	})
}

// TestNodeFindsLeaseThatItHasMissed has a guest get another address by broadcast while its node daemon is down.
func TestNodeFindsLeaseThatItHasMissed(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	onContestSites(t, func(w *serviceWorld, _ contestSite) {
		old, moved := w.hostPrefix(50), w.hostPrefix(51)
		w.scope = lab.Scope{
			LeaseTime: 12 * time.Hour, T1: 6 * time.Hour, T2: 10 * time.Hour,
			Reservations: []lab.Reservation{{MAC: macOfVM("vm1"), Addr: old.Addr()}},
		}
		w.startServer(0)
		v := w.newVM("vm1", 0)
		g := w.addGuest(v)
		w.restartDHCPClient(g, 1, "-B")
		w.waitForVMAddress(v, podnet.StateBound, old)

		w.must(w.StopNode(0, syscall.SIGKILL))
		w.replaceReservations(lab.Reservation{MAC: v.mac, Addr: moved.Addr()})
		if got := w.restartDHCPClient(g, 2, "-B"); got != moved {
			w.t.Fatalf("the guest has got %s, want %s", got, moved)
		}
		w.must(w.StartNode(w.t.Context(), 0))
		w.waitForVMAddress(v, podnet.StateBound, moved)
		w.waitForGuestReachable(g, moved)
	})
}
