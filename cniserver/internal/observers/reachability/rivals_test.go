// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func hostAddr(host byte) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, host}) }

// offerOf returns an offer in a transaction. server and router are numbers of hosts.
func offerOf(transaction, server, router byte) probe.ServerReply {
	reply := probe.ServerReply{IsOffer: true, Lease: netip.PrefixFrom(hostAddr(100), 24), Gateway: hostAddr(router)}
	reply.From = probe.Neighbor{Addr: hostAddr(server), MAC: net.HardwareAddr{2, 0, 0, 0, 0, server}}
	reply.Transaction.ID[0] = transaction
	return reply
}

func TestLatestAnswerOfAServerCounts(t *testing.T) {
	var l serverLog
	lease := evidence.Server{Address: hostAddr(1), Offer: netip.PrefixFrom(hostAddr(100), 24), Gateway: hostAddr(1)}
	for i, router := range []byte{2, 3, 1, 2} {
		l.hear(time.Now(), offerOf(byte(i), 1, 1))
		l.hear(time.Now(), offerOf(byte(i), 2, router))
		if r, hasRival := l.rivalryOf(time.Now(), lease); hasRival != (router != 1) || hasRival && r.Other.Gateway != hostAddr(router) {
			t.Errorf("offer %d has the gateway %v, but the rival is %+v", i, hostAddr(router), r.Other)
		}
	}
}

func TestOnlyUsedSegmentsHaveAServerLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		used, left := state.Segment{PhysicalNetwork: "physnet", VLAN: 1}, state.Segment{PhysicalNetwork: "physnet", VLAN: 2}
		m := &Monitor{segments: map[state.Segment]*segment{}, servers: map[state.Segment]*serverLog{}}
		m.segments[used] = &segment{servers: m.serversOn(used)}
		m.serversOn(left)
		for vlan := range 100 {
			reply := offerOf(0, 1, 1)
			reply.VLAN = vlan
			m.hearServer("physnet", reply)
		}
		for _, want := range []int{2, 1} {
			time.Sleep(serverLogLasts)
			m.stopListeningIfUnused("physnet")
			if len(m.servers) != want || m.servers[used].find(hostAddr(1)) == nil {
				t.Fatalf("got the logs %+v, want %d", m.servers, want)
			}
		}
	})
}
