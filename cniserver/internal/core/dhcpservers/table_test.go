// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcpservers

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
)

// site is a Table with one server and a clock. It is also the Table's owner.
type site struct {
	*Table
	server  Server
	clock   time.Time
	clients []KnownClient
	returns int
}

func (s *site) KnownClients(Server) []KnownClient { return s.clients }
func (s *site) OnServerBack(state.Segment)        { s.returns++ }

func newSite() *site {
	s := &site{server: Server{Addr: netip.MustParseAddr("192.0.2.1")}, clock: time.Unix(1e9, 0)}
	s.Table = NewTable(func() time.Time { return s.clock })
	s.AddOwner(s)
	return s
}

// reply has the server answer a broadcast.
func (s *site) reply() { s.NoteReply(s.server.Segment, dhcpreply.Reply{Server: s.server.Addr}) }

// addKnownClient adds a client whose renewals the server answers.
func (s *site) addKnownClient() {
	s.clients = append(s.clients, KnownClient{Renew: func(context.Context) error {
		s.reply()
		return nil
	}})
}

func TestTable(t *testing.T) {
	type step func(*site)
	wait := func(d time.Duration) step { return func(s *site) { s.clock = s.clock.Add(d) } }
	test := func(answer probe.Answer) step {
		return func(s *site) {
			s.clock = s.clock.Add(time.Second)
			s.Test(t.Context(), s.server, s.clock, func(context.Context) probe.Answer { return answer })
		}
	}
	passes, fails, later := test(probe.Yes), test(probe.No), wait(firstTestGap)
	reply, knownClient := (*site).reply, (*site).addKnownClient
	unicast := func(s *site) {
		s.NoteReply(s.server.Segment, dhcpreply.Reply{Server: s.server.Addr, AnswersUnicast: true})
	}
	waitingAdd := func(s *site) { s.HastenTest(s.server) }
	takeover := func(s *site) { s.NoteTakeover(s.server) }
	turnOf := func(client string) step { return func(s *site) { s.TakeTurn(s.server, client) } }
	const answers, silent, fellSilent = entryproblem.ServerAnswers, entryproblem.ServerSilent, entryproblem.ServerFellSilent
	for _, test := range []struct {
		name    string
		steps   []step
		verdict entryproblem.ServerTest
		// turn is what the client "a" gets after the steps, and returns counts the calls of OnServerBack.
		turn    Turn
		returns int
	}{
		{"nothing is known", nil, "", AskFreely, 0},
		{"a reply to a broadcast", []step{reply}, answers, AskFreely, 0},
		{"a reply to a unicast says nothing about the relay", []step{unicast}, "", AskFreely, 0},
		{"a test that can't be sent", []step{test(probe.Unknown)}, "", AskFreely, 0},
		{"a failed test", []step{fails}, silent, AskForAll, 0},
		{"a failed test after a passed one", []step{passes, fails}, fellSilent, AskForAll, 0},
		{"the server answers only known clients", []step{knownClient, fails}, answers, AskFreely, 0},
		{"another client has just asked", []step{fails, turnOf("b")}, silent, Wait, 0},
		{"the next turn has come", []step{fails, turnOf("b"), wait(2 * firstTurnGap)}, silent, AskForAll, 0},
		{"a reply ends the silence", []step{fails, turnOf("b"), reply}, answers, AskFreely, 1},
		{"a reply to a unicast brings a turn", []step{fails, turnOf("b"), unicast}, silent, AskForAll, 1},
		{"it does so once in an outage", []step{fails, unicast, turnOf("b"), unicast}, silent, Wait, 1},
		{"a test is not repeated at once", []step{fails, passes}, silent, AskForAll, 0},
		{"tests become rarer", []step{fails, later, later, fails, later, later, later, fails, later, passes}, silent, AskForAll, 0},
		{"but not while a pod waits", []step{fails, later, later, fails, later, later, later, fails, later, waitingAdd, passes}, answers, AskForAll, 1},
		{"many waiting pods share a test", []step{fails, waitingAdd, passes}, silent, AskForAll, 0},
		{"the server may be recovering", []step{fails, later, later, passes}, answers, AskForAll, 1},
		{"each turn brings a test", []step{fails, turnOf("b"), passes}, answers, AskForAll, 1},
		{"but only one", []step{fails, turnOf("b"), fails, passes}, silent, Wait, 0},
		{"every client asks a server that has returned", []step{fails, later, later, passes, turnOf("b"), turnOf("b")}, answers, AskForAll, 1},
		{"and then takes turns", []step{fails, later, later, passes, turnOf("a"), turnOf("a")}, answers, Wait, 1},
		{"a recovery ends", []step{fails, later, later, passes, wait(longestRecovery + time.Second)}, answers, AskFreely, 1},
		{"a partner takes over", []step{fails, takeover}, "", AskFreely, 1},
		{"a partner grants a lease of a working server", []step{reply, takeover}, answers, AskFreely, 0},
	} {
		s := newSite()
		for _, do := range test.steps {
			do(s)
		}
		verdict, turn := s.StatusOf(s.server).Verdict, s.TakeTurn(s.server, "a")
		if verdict != test.verdict || turn != test.turn || s.returns != test.returns {
			t.Errorf("%s: got the verdict %q, turn %d and %d returns, want %q, %d and %d", test.name, verdict, turn, s.returns, test.verdict, test.turn, test.returns)
		}
	}
}

// TestServerAnswersStrangerAfterAll has a server that returns between the questions of a test, and so seems to ignore unknown clients.
func TestServerAnswersStrangerAfterAll(t *testing.T) {
	s := newSite()
	s.addKnownClient()
	s.Test(t.Context(), s.server, s.clock, func(context.Context) probe.Answer { return probe.No })

	s.clients = nil
	s.clock = s.clock.Add(time.Minute)
	if got := s.TestForLoss(t.Context(), s.server, func(context.Context, int) probe.Answer { return probe.Yes }); got != probe.Yes {
		t.Errorf("got %v for a server that answers every unknown client, want %v", got, probe.Yes)
	}
}

func TestEachTurnAsksForOtherWaitingClients(t *testing.T) {
	s := &site{server: Server{Addr: netip.MustParseAddr("192.0.2.1")}, clock: time.Unix(1e9, 0)}
	s.Table = NewTable(func() time.Time { return s.clock })
	s.Test(t.Context(), s.server, s.clock, func(context.Context) probe.Answer { return probe.No })
	waiting := strings.Split("lkjihgfedcba", "")
	check := func(client, want string) {
		t.Helper()
		if got := strings.Join(s.ChooseWaiting(s.server, client, waiting), ""); got != want {
			t.Errorf("%s is to ask for the clients %q, want %q", client, got, want)
		}
	}
	s.TakeTurn(s.server, "b")
	check("a", "")
	check("b", "acdefghi")
	check("b", "")
	s.clock = s.clock.Add(longestTurnGap)
	s.TakeTurn(s.server, "k")
	check("k", "jlabcdef")
}
