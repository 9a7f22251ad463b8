// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// These tests have a daemon that has missed something.

// quietGuest returns a history with one client that sends no ARP unasked.
func quietGuest(kind clientKind) history {
	h := historyOf([]clientKind{kind})
	h.policy.LeaseTime = time.Hour
	h.hasNoObservers = true // They only cost time here.
	return h
}

// moveUnseen gives a client another address while its daemon is down, and leaves the daemon so.
func (w *cluster) moveUnseen(c *client) {
	w.setDaemon(c.home.node, false)
	w.dhcp.Reserve(c.mac, w.dhcp.Addrs[2])
	c.AskForBroadcasts()
	c.Restart()
	w.elapse(5 * time.Second)
	if c.Addr() != w.dhcp.Addrs[2] {
		w.t.Fatalf("the guest has %s, and not its new address", c.Addr())
	}
}

func TestUnseenLeaseIsFound(t *testing.T) {
	start := func(j *judge, c *client) { j.setDaemon(c.home.node, true) }
	for name, test := range map[string]struct {
		kind clientKind
		// resume ends when nothing is in the way any more.
		resume func(*judge, *client)
		limit  time.Duration
	}{
		"guest":   {ordinaryGuest, start, 20 * time.Second},
		"station": {stationGuest, start, 20 * time.Second},
		"paused guest": {ordinaryGuest, func(j *judge, c *client) {
			c.setPaused(true)
			start(j, c)
			j.elapse(10 * time.Minute)
			c.setPaused(false)
		}, 4 * time.Minute},
		"silent server": {ordinaryGuest, func(j *judge, c *client) {
			j.dhcp.SetCondition(simnet.Silent, true)
			start(j, c)
			j.elapse(10 * time.Minute)
			j.dhcp.SetCondition(simnet.Healthy, true)
		}, 4 * time.Minute},
		"switch that verifies MAC addresses": {ordinaryGuest, func(j *judge, c *client) {
			c.home.node.verifyMACs()
			start(j, c)
		}, time.Minute},
		"migration": {ordinaryGuest, func(j *judge, c *client) {
			j.migrate(c, migration{copying: time.Second, reporting: time.Second})
		}, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			quietGuest(test.kind).then(t, func(j *judge, c *client) {
				j.moveUnseen(c)
				test.resume(j, c)
				j.elapse(test.limit)
				j.assertHas(c, j.dhcp.Addrs[2], true)
				if c.mayUse(j.dhcp.Addrs[0]) || c.sender().isOpen {
					j.t.Errorf("the port is not pinned to the new address: %+v", c.sender())
				}
			})
		})
	}
}

func TestRestartGainsNoAddress(t *testing.T) {
	h := quietGuest(onceGuest)
	h.policy.HasPool = true
	h.clients[0].hasReservation = false
	h.then(t, func(j *judge, c *client) {
		free := j.dhcp.Addrs[2]
		j.setDaemon(j.nodes[0], false)
		c.ChangeAddr(free)
		j.dhcp.TakeExchanges()
		j.setDaemon(j.nodes[0], true)
		for range 20 {
			c.SendRequest(j.Gateway.Addr())
			j.elapse(30 * time.Second)
		}
		if asked := j.dhcp.TakeExchanges(); c.mayUse(free) || len(asked) != 1 {
			j.t.Errorf("the guest may use %v after the exchanges %+v, want one DISCOVER and no new address", c.sender().addrs, asked)
		}
	})
}

func TestRestartAsksNoServerAboutKnownLease(t *testing.T) {
	quietGuest(ordinaryGuest).then(t, func(j *judge, _ *client) {
		j.dhcp.TakeExchanges()
		j.restartAfter(j.nodes[0], time.Minute)
		j.elapse(10 * time.Minute)
		if asked := j.dhcp.TakeExchanges(); len(asked) > 0 {
			j.t.Errorf("the node has sent %+v", asked)
		}
	})
}

// TestUnseenRenewalIsRepeated has a server that gives a moved reservation to its new owner at once, as ISC dhcpd does.
func TestUnseenRenewalIsRepeated(t *testing.T) {
	h := contest(deafGuest, simnet.Policy{LeaseTime: time.Hour})
	h.clients[0].hasReservation = true
	h.hasNoObservers = true
	h.then(t, func(j *judge, holder *client) {
		held := holder.Addr()
		j.restartAfter(j.nodes[0], 40*time.Minute)
		j.elapse(time.Minute)
		j.dhcp.Reserve(j.clients[1].mac, held)
		j.start(j.clients[1], j.nodes[1])
		j.elapse(35 * time.Minute)
		j.assertHas(holder, held, true)
	})
}

func TestFormerLeaseOutlastsRestart(t *testing.T) {
	quietGuest(onceGuest).then(t, func(j *judge, c *client) {
		held, reserved := c.Addr(), j.dhcp.Addrs[2]
		j.dhcp.Reserve(c.mac, reserved)
		c.SendStrayDiscover() // This opens the port for the reply.
		j.elapse(2 * time.Second)
		c.SendStrayRequest(reserved)
		j.elapse(2 * time.Second)
		j.restartAfter(j.nodes[0], time.Second)
		if !c.mayUse(reserved) {
			j.t.Fatal("the port has not followed the ACK")
		}
		j.elapse(15 * time.Second)
		j.assertHas(c, held, true)
		j.elapse(time.Until(c.Lease().Expires) + time.Minute)
		if c.mayUse(held) {
			j.t.Error("the guest has kept the refused address beyond its lease")
		}
	})
}

// TestIgnoredGuestsDelayNoOthers has a server that returns from a backup, which lacks most of the reservations.
func TestIgnoredGuestsDelayNoOthers(t *testing.T) {
	const guests, served = 20, 5
	h := history{policy: simnet.Policy{LeaseTime: caseLeaseTime, IgnoresUnknown: true}, bystanders: guests, hasNoObservers: true}
	h.then(t, func(j *judge, _ *client) {
		j.dhcp.SetCondition(simnet.Silent, true)
		j.elapse(12 * time.Minute)
		// The server still knows the guests whose turns have just passed.
		lastTurn := map[string]time.Time{}
		for _, f := range j.nodes[0].node.TakeFrames() {
			if m := dhcpIn(f); m != nil {
				lastTurn[m.ClientHWAddr.String()] = f.At
			}
		}
		slices.SortFunc(j.clients, func(a, b *client) int { return lastTurn[a.mac.String()].Compare(lastTurn[b.mac.String()]) })
		for _, c := range j.clients[:guests-served] {
			j.dhcp.Reserve(c.mac, netip.Addr{})
		}
		j.dhcp.SetCondition(simnet.Healthy, true)
		j.elapse(2 * time.Minute)
		isOverdue := func(c *client) bool { return j.entryIn(j.api.Pod(c.home.name)).DHCP.Expires.Before(time.Now()) }
		if slices.ContainsFunc(j.clients[guests-served:], isOverdue) {
			j.t.Error("a guest has no lease two minutes after the server's return")
		}
	})
}

// TestUnseenArrivalIsFound has a target whose daemon returns long before KubeVirt reports anything.
func TestUnseenArrivalIsFound(t *testing.T) {
	for _, kind := range []clientKind{onceGuest, stationGuest} {
		for copying, want := range map[time.Duration]bool{time.Second: true, 5 * time.Minute: false} {
			quietGuest(kind).then(t, func(j *judge, c *client) {
				j.migrate(c, migration{copying: copying, reporting: 5 * time.Minute, targetAway: 20 * time.Second})
				c.pods[1].port.AddHost(j.NewMAC()).Discard(func(frame []byte) bool {
					packet, ok := ether.ParseARP(frame)
					if ok && !want && packet.Sender.IsUnspecified() && bytes.HasPrefix(frame, ether.Broadcast()) {
						j.t.Errorf("a probe for %s is broadcast to the target, where %s would take it for a conflict", packet.Target, kind)
					}
					return false
				})
				j.elapse(25 * time.Second)
				m := j.entryIn(j.api.Pod(c.pods[1].name)).Migration
				if got := m != nil && m.Arrived; got != want {
					j.t.Errorf("%s with a switchover after %v has arrived according to its entry: %t, want %t", kind, copying, got, want)
				}
			})
		}
	}
}
