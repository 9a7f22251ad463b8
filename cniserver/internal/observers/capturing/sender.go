// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

const (
	// maxByteRate limits the load on the daemon, and on the API server, through which the frames pass. Each frame
	// counts as at least minFrameCost bytes, which allows 4,000 a second.
	maxByteRate  = 4_000_000
	minFrameCost = 1000
	// idleWait is how late a note or the end may come while no frame arrives.
	idleWait = 100 * time.Millisecond
	// dropsInterval is how often dropped frames are reported.
	dropsInterval = time.Second
	// drainTime is how long queued frames are still sent at the end. The rest count as dropped.
	drainTime = time.Second
)

// sender passes the frames and notes of a session to its client, in the order of their times.
type sender struct {
	session *session
	send    func(capture.Record) error
	pace    *rate.Limiter
	// left is how many more frames the client wants.
	left int
	// unsent counts the frames that were read too late.
	unsent int
}

func newSender(s *session, send func(capture.Record) error) *sender {
	return &sender{session: s, send: send, pace: rate.NewLimiter(maxByteRate, maxByteRate/4), left: s.request.Count}
}

func (s *sender) run(ctx context.Context) error {
	if err := s.send(capture.Record{Node: s.session.cfg.Node}); err != nil {
		return err
	}
	reported := time.Now()
	for ctx.Err() == nil && s.left > 0 {
		found, err := s.forward(ctx, s.sendFrame)
		if err != nil {
			return err
		}
		if !found {
			s.session.socket.wait(idleWait)
		}
		if time.Since(reported) < dropsInterval {
			continue
		}
		reported = time.Now()
		if err := s.reportDrops(); err != nil {
			return err
		}
	}
	return s.drain(ctx)
}

// drain accounts for the frames that the kernel has queued before the end.
func (s *sender) drain(ctx context.Context) (err error) {
	s.session.stop()
	began := time.Now()
	sendOrCount := func(r capture.Record) error {
		if time.Since(began) < drainTime {
			return s.sendFrame(r)
		}
		s.unsent++
		return nil
	}
	for found := true; found && s.left > 0; {
		found, err = s.forward(ctx, sendOrCount)
		if err != nil {
			return err
		}
	}
	return s.reportDrops()
}

// forward sends the notes that are due, and passes the next packet to deliver if it concerns the workload. It reports
// whether a packet was queued.
func (s *sender) forward(ctx context.Context, deliver func(capture.Record) error) (found bool, err error) {
	now := time.Now()
	received, found, err := s.session.socket.read()
	if err != nil {
		return false, fmt.Errorf("read a frame: %w", err)
	}
	if !found {
		return false, s.sendNotes(now)
	}
	frame := s.session.take(received)
	if err := s.sendNotes(received.time); err != nil {
		return true, err
	}
	_ = s.pace.WaitN(ctx, max(len(received.data), minFrameCost)) // It fails at the capture's end, when the buffer is the limit.
	if frame == nil {
		return true, nil
	}
	return true, deliver(capture.Record{Time: received.time, Frame: frame})
}

func (s *sender) sendFrame(r capture.Record) error {
	s.left--
	return s.send(r)
}

func (s *sender) sendNotes(until time.Time) error {
	notes, failure := s.session.advance(until)
	for _, note := range notes {
		if err := s.send(note); err != nil {
			return err
		}
	}
	return failure
}

func (s *sender) reportDrops() error {
	dropped, err := s.session.socket.takeDropped()
	if err != nil || dropped+s.unsent == 0 {
		return err
	}
	return s.send(capture.Record{Time: time.Now(), Dropped: dropped + s.unsent})
}
