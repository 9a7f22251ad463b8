// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leasewatch

import (
	"context"
	"maps"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
)

const checkServer reconcile.Name = "test DHCP server"

const (
	// The time between two tests of a server doubles while the result stays the same, however many clients it leaves unanswered.
	firstTestInterval, longestTestInterval = 30 * time.Second, 10 * time.Minute
	testTimeout                            = 15 * time.Second
	// A result that no client has needed for incidentGap belongs to an earlier incident.
	incidentGap = 3 * time.Minute
	// serverLifetime is how long an untested server is remembered.
	serverLifetime = 8 * 24 * time.Hour
)

// server is a DHCP server as the clients of one segment reach it.
type server struct {
	segment state.Segment
	addr    netip.Addr
}

// serverTest is the state of the tests of one server.
type serverTest struct {
	result      entryproblem.ServerTest
	hasAnswered bool
	// results counts the equal results in a row in this incident.
	results int
	// requested is when the last test became due, and needed when a client last needed the result.
	requested, needed time.Time
	// tester is the key of the attachment whose check is to make the test. It is empty if none is due.
	tester string
	// waiting has the keys of the attachments that have found no result.
	waiting map[string]bool
}

// Check returns the work that tests the servers of an attachment's clients.
func (i *Inspector) Check() reconcile.Check {
	return reconcile.Check{Name: checkServer, Run: reconcile.Once(i.testServers), Unlocked: true, Failure: "can't test a DHCP server; will retry"}
}

// addServerTest adds the latest test of a client's server to its facts, and has it repeated if that is due. It returns false if
// there is no result yet.
func (i *Inspector) addServerTest(a state.Attachment, c *assess.DHCPClient) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	s := server{a.Segment(), c.History.Server}
	if i.tests[s] == nil {
		maps.DeleteFunc(i.tests, func(_ server, t *serverTest) bool { return time.Since(t.requested) > serverLifetime })
		i.tests[s] = &serverTest{waiting: map[string]bool{}}
	}
	t := i.tests[s]
	if time.Since(t.needed) > incidentGap {
		t.results = 0
	}
	t.needed = time.Now()
	if time.Since(t.requested) >= backoff.Delay(firstTestInterval, longestTestInterval, max(t.results-1, 0)) {
		t.requested = time.Now()
		t.tester = a.Key()
		i.cfg.Reconciler.Schedule(checkServer, a.Key(), 0)
	}
	if t.results == 0 {
		t.waiting[a.Key()] = true
		return false
	}
	c.History.ServerTest = t.result
	return true
}

func (i *Inspector) testServers(ctx context.Context, a state.Attachment) error {
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	for addr, t := range i.takeDueTests(a.Key()) {
		i.finishTest(t, i.cfg.AskServer(ctx, a, addr))
	}
	return nil
}

func (i *Inspector) takeDueTests(key string) map[netip.Addr]*serverTest {
	i.mu.Lock()
	defer i.mu.Unlock()
	due := map[netip.Addr]*serverTest{}
	for s, t := range i.tests {
		if t.tester == key {
			t.tester = ""
			due[s.addr] = t
		}
	}
	return due
}

func (i *Inspector) finishTest(t *serverTest, answer probe.Answer) {
	i.mu.Lock()
	defer i.mu.Unlock()
	var result entryproblem.ServerTest
	switch {
	case answer == probe.Yes:
		result = entryproblem.ServerAnswers
		t.hasAnswered = true
	case answer == probe.No && t.hasAnswered:
		result = entryproblem.ServerFellSilent
	case answer == probe.No:
		result = entryproblem.ServerSilent
	case t.results > 0:
		return // A test that the node could not make is not worth a write to every entry.
	}
	if result != t.result {
		t.results = 0
	}
	t.result = result
	t.results++
	for key := range t.waiting {
		i.cfg.Changed(key)
	}
	clear(t.waiting)
}
