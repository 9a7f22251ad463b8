// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

// maxRecord limits the bytes of one record of a capture.
const maxRecord = 1 << 20

// beginTimeout is how long it may take until a node begins to capture.
const beginTimeout = 15 * time.Second

// Nodes says where a capture runs. A node is known by its name, or by its daemon's socket.
type Nodes struct {
	First []string
	// Follow, unless it is nil, reports further nodes until ctx ends. It may repeat them.
	Follow func(ctx context.Context, found func(node string)) error
	Open   func(node string) Stream
}

// captureRun merges the captures of a workload's nodes. Only the goroutine of Run changes it.
type captureRun struct {
	request capture.Request
	nodes   Nodes
	out     *Output
	// wanted ends when the nodes shall stop, which stop brings about.
	wanted context.Context
	stop   context.CancelFunc
	// records has the records of all nodes, each with Node set. The last of each node has End.
	records  chan capture.Record
	asked    map[string]bool
	running  int
	failures []error
}

// Run captures until a limit is reached, ctx ends, or no node is left.
func Run(ctx context.Context, request capture.Request, nodes Nodes, out *Output) error {
	r := &captureRun{request: request, nodes: nodes, out: out, records: make(chan capture.Record), asked: map[string]bool{}}
	// The nodes measure the duration themselves. This limit is for a capture that never begins.
	r.wanted, r.stop = context.WithTimeout(ctx, request.Duration+beginTimeout)
	defer r.stop()
	// The connections outlast an interrupt, because the last records say how many frames were dropped.
	connected, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	defer hangUp()
	context.AfterFunc(r.wanted, func() {
		_ = backoff.Sleep(connected, captureEndTimeout)
		hangUp()
	})
	for _, node := range nodes.First {
		r.ask(connected, node)
	}
	if r.running == 0 {
		out.say("%s has no node yet; waiting for it to be scheduled", out.Workload)
	}
	r.merge(connected)
	if len(r.asked) == 0 && ctx.Err() == nil {
		return fmt.Errorf("%s is not scheduled on a node", out.Workload)
	}
	isComplete := len(r.failures) == 0
	return errors.Join(append(r.failures, out.finish(isComplete))...)
}

func (r *captureRun) merge(ctx context.Context) {
	found, unfollowed := r.startFollowing()
	for r.wanted.Err() == nil {
		select {
		case record := <-r.records:
			r.handle(record)
		case node := <-found:
			r.ask(ctx, node)
		case err := <-unfollowed:
			r.out.say("the capture won't follow %s to another node: %v", r.out.Workload, err)
			if r.running == 0 {
				r.stop()
			}
		case <-r.wanted.Done():
		}
	}
	for r.running > 0 {
		r.handle(<-r.records)
	}
}

func (r *captureRun) startFollowing() (<-chan string, <-chan error) {
	if r.nodes.Follow == nil {
		return nil, nil
	}
	found := make(chan string)
	failed := make(chan error, 1)
	go func() {
		err := r.nodes.Follow(r.wanted, func(node string) {
			select {
			case found <- node:
			case <-r.wanted.Done():
			}
		})
		if r.wanted.Err() == nil {
			failed <- err
		}
	}()
	return found, failed
}

// ask starts the capture on a node, unless it was asked before.
func (r *captureRun) ask(ctx context.Context, node string) {
	if r.asked[node] {
		return
	}
	r.asked[node] = true
	r.running++
	reader, writer := io.Pipe()
	stream := r.nodes.Open(node)
	go func() { writer.CloseWithError(stream(ctx, r.wanted.Done(), writer)) }()
	go func() {
		defer reader.Close()
		hasBegun := false
		last, err := readRecords(reader, func(record capture.Record) {
			hasBegun = true
			node = cmp.Or(record.Node, node)
			record.Node = node
			r.records <- record
		})
		switch {
		case err == nil:
		case ctx.Err() != nil:
			last = capture.Failure(errors.New("the node daemon has not answered in time"))
		case hasBegun:
			last = capture.Failure(fmt.Errorf("the connection to the node daemon broke: %w", err))
		default:
			last = capture.Failure(err)
		}
		last.Node = node
		r.records <- last
	}()
}

// readRecords calls see with each record of a stream but the last, which it returns.
func readRecords(stream io.Reader, see func(capture.Record)) (capture.Record, error) {
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxRecord)
	for lines.Scan() {
		var record capture.Record
		if err := json.Unmarshal(lines.Bytes(), &record); err != nil {
			return capture.Record{}, cmp.Or(lines.Err(), err)
		}
		if record.End != "" {
			return record, nil
		}
		see(record)
	}
	return capture.Record{}, cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
}

func (r *captureRun) handle(record capture.Record) {
	if record.End != "" {
		r.handleEnd(record)
		return
	}
	if record.Frame != nil && r.out.frames == r.request.Count {
		return
	}
	r.out.show(record)
	if r.out.err != nil {
		r.stop()
	}
	if r.out.frames == r.request.Count {
		r.stopAt("--count", r.request.Count)
	}
}

func (r *captureRun) handleEnd(last capture.Record) {
	r.running--
	switch {
	case last.End == capture.LimitReached:
		r.stopAt("--duration", r.request.Duration)
	case last.End != capture.ClientLeft:
		r.fail(fmt.Errorf("node %s: %s", last.Node, cmp.Or(last.Error, string(last.End))))
	case r.wanted.Err() == nil:
		r.fail(fmt.Errorf("node %s has ended the capture, because it no longer heard from this command", last.Node))
	}
}

func (r *captureRun) stopAt(flag string, value any) {
	if r.wanted.Err() == nil {
		r.out.say("reached %s %v", flag, value)
	}
	r.stop()
}

// fail records the failure of one node. The others go on, since the source of a migration may well be shut down.
func (r *captureRun) fail(err error) {
	r.failures = append(r.failures, err)
	if r.running == 0 {
		r.stop()
		return
	}
	r.out.say("%v", err)
}
