//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// pingRounds pings many IPv4 addresses from the physical network. A round sends one request to each, and ends when all have
// replied. So a slow machine has fewer rounds, but overflows no buffer, and only a lost packet is a failure.
type pingRounds struct {
	w         *world
	conn      net.PacketConn
	targets   []netip.Addr
	completed atomic.Int64
	failure   chan error
}

// startPingRounds begins a round every 100 ms at most, until stop is called or the test ends.
func (w *world) startPingRounds(targets []netip.Addr) (p *pingRounds, stop func()) {
	w.t.Helper()
	p = &pingRounds{w: w, targets: targets, failure: make(chan error, 1)}
	w.must(w.outsideSockets().inNetns(func() (err error) {
		p.conn, err = net.ListenPacket("ip4:icmp", "0.0.0.0")
		return err
	}))
	var running sync.WaitGroup
	running.Go(func() {
		for range time.Tick(100 * time.Millisecond) {
			if err := p.runRound(int(uint16(p.completed.Load()))); err != nil {
				p.failure <- err
				return
			}
			p.completed.Add(1)
		}
	})
	stop = func() {
		_ = p.conn.Close() // The running or the next round fails then.
		running.Wait()
	}
	w.t.Cleanup(stop)
	return p, stop
}

func (p *pingRounds) runRound(number int) error {
	if err := p.conn.SetDeadline(time.Now().Add(waitTimeout / 2)); err != nil {
		return err
	}
	request, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: 1, Seq: number}}).Marshal(nil)
	if err != nil {
		return err
	}
	for _, target := range p.targets {
		if _, err := p.conn.WriteTo(request, &net.IPAddr{IP: target.AsSlice()}); err != nil {
			return err
		}
	}
	silent := slices.Clone(p.targets)
	packet := make([]byte, 1500)
	for len(silent) > 0 {
		n, from, err := p.conn.ReadFrom(packet)
		if err != nil {
			return fmt.Errorf("round %d has no reply from %v: %w", number, silent, err)
		}
		reply, err := icmp.ParseMessage(ipv4.ICMPTypeEchoReply.Protocol(), packet[:n])
		if err == nil && reply.Type == ipv4.ICMPTypeEchoReply && reply.Body.(*icmp.Echo).Seq == number {
			sender := netip.MustParseAddr(from.String())
			silent = slices.DeleteFunc(silent, func(a netip.Addr) bool { return a == sender })
		}
	}
	return nil
}

// assertNoLoss waits until OVN has applied its rows, and for further rounds. It ends the test if any ping was lost so far.
func (p *pingRounds) assertNoLoss(when string) {
	p.w.t.Helper()
	p.w.nbctl("--wait=hv", "sync")
	enough := p.completed.Load() + 10
	poll.Eventually(p.w.t, poll.True("further rounds of pings", func() bool { return len(p.failure) > 0 || p.completed.Load() >= enough }))
	if len(p.failure) > 0 {
		p.w.t.Fatalf("%s: %v", when, <-p.failure)
	}
	p.w.t.Logf("%s: all %d pings were answered", when, int(p.completed.Load())*len(p.targets))
}
