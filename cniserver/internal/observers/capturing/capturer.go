// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package capturing records the frames of one workload, at its ports and at the node's uplinks, for the command "capture".
//
// A capture has one packet socket for all of the node's devices. So its frames stay in order, and it outlasts the ports of a
// pod whose ADD keeps failing. A filter in the kernel passes the candidates, and a selection
// decides which of them concern the workload. The socket's buffer is the only queue of frames. If the client is slow, the kernel drops
// and counts the copies, and nothing else in the daemon waits. A capture sends no frame, and changes no device.
package capturing

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

// maxCaptures is how many captures a node runs at a time.
const maxCaptures = 4

// Config is what a Capturer needs.
type Config struct {
	Node        string
	Attachments *state.Store
	LeaseOf     state.LeaseFunc
	Uplinks     func(ctx context.Context, physicalNetwork string) ([]vswitch.UplinkMember, error)
	Log         *slog.Logger
}

// Capturer runs the captures of a node.
type Capturer struct {
	cfg Config

	mu       sync.Mutex
	sessions []*session
}

// New returns a Capturer. It has no socket or goroutine while nobody captures.
func New(cfg Config) *Capturer { return &Capturer{cfg: cfg} }

// Capture is a tracesocket.CaptureFunc.
func (c *Capturer) Capture(ctx context.Context, r capture.Request, send func(capture.Record) error) error {
	return c.cfg.Attachments.Panics.Try("capture", "a capture", func() error { return c.run(ctx, r, send) })
}

func (c *Capturer) run(ctx context.Context, r capture.Request, send func(capture.Record) error) error {
	socket, err := openSocket()
	if err != nil {
		return err
	}
	defer socket.file.Close()
	s := &session{cfg: c.cfg, request: r, socket: socket, selection: selection{allFrames: r.AllFrames, uplinks: map[string]uplinks{}}}
	if err := c.add(s); err != nil {
		return err
	}
	defer c.remove(s)
	log := c.cfg.Log.With("pod", r.Namespace+"/"+r.Pod, "allFrames", r.AllFrames)
	log.Info("a capture begins")
	defer log.Info("a capture has ended")

	s.start(ctx)
	var background panics.Group
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background.Go(func() {
		defer cancel()
		s.followChanges(ctx)
	})
	return newSender(s, send).run(ctx)
}

func (c *Capturer) add(s *session) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.sessions) >= maxCaptures {
		return fmt.Errorf("the node already runs %d captures, which is its limit; end one of them", maxCaptures)
	}
	c.sessions = append(c.sessions, s)
	return nil
}

func (c *Capturer) remove(s *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessions = slices.DeleteFunc(c.sessions, func(other *session) bool { return other == s })
}

func (c *Capturer) running() []*session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.sessions)
}

// Plugged adds an attachment's new interface to the captures of its workload. An ADD calls it before it sends a frame.
func (c *Capturer) Plugged(ctx context.Context, a state.Attachment) {
	for _, s := range c.running() {
		c.cfg.Attachments.Contain("capture", a.Key(), func() { s.plugged(ctx, a) })
	}
}

// Unplugging takes an attachment's interface out of the captures. A virtual function may serve another workload next.
func (c *Capturer) Unplugging(a state.Attachment) {
	for _, s := range c.running() {
		c.cfg.Attachments.Contain("capture", a.Key(), func() {
			s.removePorts(func(p *port) bool { return p.key == a.Key() })
		})
	}
}
