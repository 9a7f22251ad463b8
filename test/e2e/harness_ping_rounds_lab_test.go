//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// pingRounds pings many IPv4 addresses from the physical network. A round sends one request to each, and ends when all have
// replied. So a slow machine has fewer rounds, but overflows no buffer, and only a lost packet is a failure. A round that
// loses packets while the machine or a switch stalls doesn't count.
type pingRounds struct {
	w       *world
	conn    net.PacketConn
	control *lab.ControlStream
	targets []netip.Addr
	// patience is how long a round waits for its replies.
	patience           time.Duration
	completed, stalled atomic.Int64
	failure            chan error
}

func (w *world) newPingRounds(targets []netip.Addr) *pingRounds {
	w.t.Helper()
	p := &pingRounds{w: w, targets: targets, patience: waitTimeout / 2, failure: make(chan error, 1)}
	w.must(w.outsideSockets().inNetns(func() (err error) {
		p.conn, err = net.ListenPacket("ip4:icmp", "0.0.0.0")
		return err
	}))
	p.control = w.Lab.StartControlStream(w.t.Context())
	return p
}

// close makes the running or the next round fail.
func (p *pingRounds) close() {
	_ = p.conn.Close() // It only fails if it is closed already.
	p.control.Stop()
}

// startPingRounds begins a round every 100 ms at most, until stop is called or the test ends.
func (w *world) startPingRounds(targets []netip.Addr) (p *pingRounds, stop func()) {
	w.t.Helper()
	p = w.newPingRounds(targets)
	var running sync.WaitGroup
	running.Go(func() {
		for range time.Tick(100 * time.Millisecond) {
			if err := p.runRound(); err != nil {
				p.failure <- err
				return
			}
		}
	})
	stop = func() {
		p.close()
		running.Wait()
	}
	w.t.Cleanup(stop)
	return p, stop
}

// runRound returns an error if a reply is missing, and no stall explains that.
func (p *pingRounds) runRound() error {
	number, began := int(uint16(p.completed.Load()+p.stalled.Load())), time.Now()
	if err := p.conn.SetWriteDeadline(began.Add(p.patience)); err != nil {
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
	sent := time.Now()
	silent := slices.Clone(p.targets)
	for len(silent) > 0 {
		sender, err := p.readReply(number)
		now := time.Now()
		switch {
		case err == nil:
			silent = slices.DeleteFunc(silent, func(a netip.Addr) bool { return a == sender })
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return fmt.Errorf("round %d: %w", number, err)
		case p.control.Stalled(now, now) && now.Sub(began) < waitTimeout:
			// The replies may only be late, and the next round would meet the same stall.
		case p.control.Stalled(began, sent):
			p.stalled.Add(1)
			return nil
		case now.Sub(began) >= p.patience:
			return fmt.Errorf("round %d has no reply from %v", number, silent)
		}
	}
	p.completed.Add(1)
	return nil
}

// readReply waits up to a second for a reply of a round, and returns its sender.
func (p *pingRounds) readReply(number int) (netip.Addr, error) {
	if err := p.conn.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
		return netip.Addr{}, err
	}
	packet := make([]byte, 1500)
	for {
		n, from, err := p.conn.ReadFrom(packet)
		if err != nil {
			return netip.Addr{}, err
		}
		reply, err := icmp.ParseMessage(ipv4.ICMPTypeEchoReply.Protocol(), packet[:n])
		if err == nil && reply.Type == ipv4.ICMPTypeEchoReply && reply.Body.(*icmp.Echo).Seq == number {
			return netip.ParseAddr(from.String())
		}
	}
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
	p.w.t.Logf("%s: all %d pings were answered, apart from %d rounds in stalls", when, int(p.completed.Load())*len(p.targets), p.stalled.Load())
}
