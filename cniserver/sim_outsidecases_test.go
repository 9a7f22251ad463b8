// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
)

// These are histories with outside hosts that have once failed.

// TestAnsweredGuestLeavesHostAlone reserves a static host's address for a guest that OVN answers. The server ignores the DECLINEs.
func TestAnsweredGuestLeavesHostAlone(t *testing.T) {
	start, reserveHosts := step{act: startWorkload, wait: 30 * time.Second}, step{act: reserve, addr: 1}
	for name, steps := range map[string][]step{
		"offer after a refused renewal": {start, reserveHosts},
		"repeated ADD":                  {reserveHosts, start},
	} {
		t.Run(name, func(t *testing.T) {
			h := history{
				policy: simnet.Policy{LeaseTime: shortLease, HasPool: true}, isAnswered: true, hasRealCalls: true, hasNoObservers: true,
				clients: []actor{{kind: ordinaryGuest}}, outsiders: []outsider{{isStatic: true, addr: 1}}, steps: steps,
			}
			h.then(t, func(j *judge, c *client) {
				j.pass(2 * shortLease)
				if j.verdict.rule != "" {
					j.t.Error(j.verdict)
				}
				if j.ledgers[c].declines[j.dhcp.Addrs[1]] == 0 {
					j.t.Error("the node has not declined the host's address")
				}
			})
		})
	}
}

// TestNewPortLosesReplyOfHost has a node whose new port begins to forward just after the first ARP reply, as Open vSwitch's can.
func TestNewPortLosesReplyOfHost(t *testing.T) {
	h := history{
		policy: simnet.Policy{LeaseTime: time.Hour, HasPool: true}, isAnswered: true, hasRealCalls: true, hasNoObservers: true,
		clients: []actor{{kind: ordinaryGuest}}, outsiders: []outsider{{isStatic: true}},
	}
	h.then(t, func(j *judge, c *client) {
		var losesReply, hasDeclined bool
		j.nodes[0].node.Drop(func(f simnet.Frame) bool {
			if m := dhcpIn(f); m != nil && f.IsOutgoing {
				losesReply = m.MessageType() == dhcpv4.MessageTypeRequest // The probe follows the lease.
				hasDeclined = hasDeclined || m.MessageType() == dhcpv4.MessageTypeDecline
			}
			isLost := losesReply && !f.IsOutgoing && binary.BigEndian.Uint16(f.Bytes[12:]) == unix.ETH_P_ARP
			losesReply = losesReply && !isLost
			return isLost
		})
		j.start(c, j.nodes[0])
		j.elapse(10 * time.Second)
		j.nodes[0].node.Drop(nil)
		if taken := j.dhcp.Addrs[0]; !hasDeclined || isListedFor(c, taken) {
			j.t.Errorf("the node has not declined the host's address %s", taken)
		}
	})
}

// TestFailedADDLeavesHostAlone has a server that offers a static host's address, and never gets the REQUEST for it.
func TestFailedADDLeavesHostAlone(t *testing.T) {
	h := history{
		policy: simnet.Policy{LeaseTime: time.Hour, HasPool: true}, hasRealCalls: true, hasNoObservers: true,
		clients: []actor{{kind: ordinaryGuest}}, outsiders: []outsider{{isStatic: true}},
	}
	h.then(t, func(j *judge, c *client) {
		hasReleased := false
		j.nodes[0].node.Drop(func(f simnet.Frame) bool {
			m := dhcpIn(f)
			hasReleased = hasReleased || m != nil && m.MessageType() == dhcpv4.MessageTypeRelease
			return m != nil && m.MessageType() == dhcpv4.MessageTypeRequest
		})
		j.start(c, j.nodes[0])
		j.elapse(2 * time.Minute)
		j.nodes[0].node.Drop(nil)
		if attempts := c.home.sandboxes; hasReleased || attempts < 2 {
			j.t.Errorf("the node has released the host's address: %t, in %d ADDs", hasReleased, attempts)
		}
	})
}

// TestDeclineEndsBackoff plays a generated history: after a long outage, a pod is offered the addresses of two static hosts.
func TestDeclineEndsBackoff(t *testing.T) {
	if v := play(t, newOutsideHistory(502), false); v.rule != "" {
		t.Error(v)
	}
}

// TestLostVLANDoesNotFreeHostsAddress plays a generated history: the node loses its VLAN between two probes for a static host's address.
func TestLostVLANDoesNotFreeHostsAddress(t *testing.T) {
	if v := play(t, newOutsideHistory(787), false); v.rule != "" {
		t.Error(v)
	}
}
