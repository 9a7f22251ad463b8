// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

const (
	// controlInterval is the time between two requests of a control stream.
	controlInterval = 250 * time.Millisecond
	// shortestStall is the shortest silence that counts as a stall. A shorter one only delays packets: a default buffer
	// and the kernel's wait for ARP both last about three seconds.
	shortestStall = 2 * time.Second
	// stallMargin is how long before and after a stall its losses can show, while packets are still queued.
	stallMargin = 2 * time.Second
)

// A ControlStream tells when the machine or an ovs-vswitchd of the lab has stalled, so that a test doesn't blame the
// product for the packets that were lost then. It sends requests to the control socket of each ovs-vswitchd, which the
// thread that forwards the packets of the userspace datapath answers. No port, flow or filter is in their way, and unlike
// pings they add no frames to what the product observes.
type ControlStream struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	answered map[*daemon]time.Time // the time of each switch's last answer
	stalls   []period              // those that have ended
}

type period struct{ from, to time.Time }

// StartControlStream starts a control stream, which runs until Stop is called or ctx ends.
func (l *Lab) StartControlStream(ctx context.Context) *ControlStream {
	ctx, cancel := context.WithCancel(ctx)
	c := &ControlStream{cancel: cancel, answered: map[*daemon]time.Time{}}
	for _, d := range l.switches() {
		c.note(d, time.Now())
		c.running.Go(func() { c.follow(ctx, d) })
	}
	return c
}

func (c *ControlStream) follow(ctx context.Context, d *daemon) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(controlInterval):
		}
		// A switch that refuses the request isn't stalled, so an error counts like an answer and excuses no loss.
		_ = askSwitch(ctx, d)
		c.note(d, time.Now())
	}
}

// askSwitch asks an ovs-vswitchd for its version, as ovs-appctl does, and waits for the answer.
func askSwitch(ctx context.Context, d *daemon) error {
	d.mu.Lock()
	socket := filepath.Join(filepath.Dir(d.log), fmt.Sprintf("ovs-vswitchd.%d.ctl", d.process.Pid))
	d.mu.Unlock()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(conn, `{"id": 0, "method": "version", "params": []}`); err != nil {
		return err
	}
	return json.NewDecoder(conn).Decode(new(any))
}

// note records a switch's answer.
func (c *ControlStream) note(d *daemon, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, ok := c.answered[d]; ok && now.Sub(last) >= shortestStall {
		c.stalls = append(c.stalls, period{last, now})
	}
	c.answered[d] = now
}

// Stalled reports whether stalls, with a margin around each, fill the whole time between two moments.
func (c *ControlStream) Stalled(from, to time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	stalls, now := slices.Clone(c.stalls), time.Now()
	for _, last := range c.answered {
		if now.Sub(last) >= shortestStall {
			stalls = append(stalls, period{last, now})
		}
	}
	return period{from, to}.isCoveredBy(stalls)
}

// isCoveredBy reports whether each moment of p is in one of the stalls, or within stallMargin of one.
func (p period) isCoveredBy(stalls []period) bool {
	byStart := func(a, b period) int { return a.from.Compare(b.from) }
	for _, stall := range slices.SortedFunc(slices.Values(stalls), byStart) {
		begin, end := stall.from.Add(-stallMargin), stall.to.Add(stallMargin)
		if begin.After(p.from) || end.Before(p.from) {
			continue
		}
		if !end.Before(p.to) {
			return true
		}
		p.from = end
	}
	return false
}

// Stop ends the control stream.
func (c *ControlStream) Stop() {
	c.cancel()
	c.running.Wait()
}
