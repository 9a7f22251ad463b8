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
)

const checkServer reconcile.Name = "test DHCP server"

const (
	// testInterval is the least time between two tests of a server, however many clients it leaves unanswered.
	testInterval = 30 * time.Second
	testTimeout  = 15 * time.Second
	// resultLifetime is the age at which a result belongs to an earlier incident.
	resultLifetime = 3 * time.Minute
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
	// requested is when the last test became due, and ended when the last one had its result.
	requested, ended time.Time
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
	if time.Since(t.requested) >= testInterval {
		t.requested = time.Now()
		t.tester = a.Key()
		i.cfg.Reconciler.Schedule(checkServer, a.Key(), 0)
	}
	if time.Since(t.ended) > resultLifetime {
		t.waiting[a.Key()] = true
		return false
	}
	c.History.ServerTest = t.result
	c.ServerKnowsTest = c.ServerKnowsTest || t.hasAnswered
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
	switch {
	case answer == probe.Yes:
		t.result = entryproblem.ServerAnswers
		t.hasAnswered = true
	case answer == probe.No:
		t.result = entryproblem.ServerSilent
	case time.Since(t.ended) > resultLifetime:
		t.result = ""
	default:
		return // A test that the node could not make is not worth a write to every entry.
	}
	t.ended = time.Now()
	for key := range t.waiting {
		i.cfg.Changed(key)
	}
	clear(t.waiting)
}
