// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

const (
	// maxServers and maxTransactions limit a serverLog, since any host on the VLAN can make up replies.
	maxServers, maxTransactions = 16, 256
	// offerTime is how long all servers may take to answer a client. dnsmasq pings an address for three seconds first.
	offerTime = 5 * time.Second
	// A server is silent if searchesUntilGone searches have begun since it was heard. The last of these may not be over yet.
	searchesUntilGone = 3
	// recordedLasts is how long a new daemon has to find again what the previous one has recorded.
	recordedLasts = 2 * time.Minute
)

// serverLog holds what the node has heard from the DHCP servers of one VLAN. Monitor.mu guards it.
type serverLog struct {
	servers []*heardServer
	// transactions are the recent ones, and lastNumber is the number of the newest.
	transactions []*transaction
	lastNumber   int
	// searches counts the transactions with an offer, but only one in each offerTime. lastSearch is when it last grew.
	searches   int
	lastSearch time.Time
	// lastUsed is when the segment was last seen to have a workload or an ADD.
	lastUsed time.Time
}

type transaction struct {
	id     probe.Transaction
	number int
	began  time.Time
	// answers has one item for each server.
	answers []evidence.Server
}

// comparison is another server's answer to the same client.
type comparison struct {
	evidence.Server
	heard time.Time
}

type heardServer struct {
	addr netip.Addr
	mac  string
	// firstOffer and firstAnswer are the numbers of its earliest transactions, or math.MaxInt. Only an offer shows that other
	// servers could have answered too.
	firstOffer, firstAnswer int
	// firstHeard and lastHeard are values of serverLog.searches.
	firstHeard, lastHeard int
	// Of each server that has answered the same client, the latest such answer is in rivals if it has contradicted this server's, or
	// else in partners.
	rivals, partners []comparison
	// answersAnyClient says that it has answered the node's own search. The silence of any other server means nothing, because it
	// may serve only known clients.
	answersAnyClient bool
	// isInherited says that it has granted a lease before the daemon started. recorded is the problem that the previous daemon
	// has found with such a lease, or the zero value. It was read at recordedRead.
	isInherited  bool
	recorded     entryproblem.Problem
	recordedRead time.Time
}

// find returns the record of a server, or nil.
func (l *serverLog) find(addr netip.Addr) *heardServer {
	if i := slices.IndexFunc(l.servers, func(s *heardServer) bool { return s.addr == addr }); i >= 0 {
		return l.servers[i]
	}
	return nil
}

// add returns the record of a server, or nil if it has none and the log is full.
func (l *serverLog) add(addr netip.Addr) *heardServer {
	if s := l.find(addr); s != nil {
		return s
	}
	if len(l.servers) == maxServers {
		l.servers = slices.DeleteFunc(l.servers, l.isSilent)
	}
	if len(l.servers) == maxServers {
		return nil
	}
	s := &heardServer{addr: addr, firstOffer: math.MaxInt, firstAnswer: math.MaxInt, lastHeard: l.searches}
	l.servers = append(l.servers, s)
	return s
}

func (l *serverLog) isSilent(s *heardServer) bool { return l.searches-s.lastHeard >= searchesUntilGone }

func (l *serverLog) isGone(s *heardServer) bool {
	return s == nil || s.answersAnyClient && l.isSilent(s)
}

// hear notes a reply, and reports whether it shows a new contradiction between two servers.
func (l *serverLog) hear(now time.Time, reply probe.ServerReply) (isNews bool) {
	s := l.add(reply.From.Addr)
	if s == nil {
		return false
	}
	if s.mac == "" {
		s.firstHeard = l.searches
	}
	if s.mac == "" || l.isSilent(s) { // Two relays would otherwise change the message of a problem all the time.
		s.mac = reply.From.MAC.String()
	}
	s.lastHeard = l.searches
	if !reply.Lease.IsValid() {
		return false
	}
	t := l.transactionOf(now, reply)
	s.lastHeard = l.searches
	s.firstAnswer = min(s.firstAnswer, t.number)
	if reply.IsOffer {
		s.firstOffer = min(s.firstOffer, t.number)
	}
	answer := evidence.Server{Address: s.addr, MAC: s.mac, Offer: reply.Lease, Gateway: reply.Gateway}
	if hasServer(t.answers, s.addr) {
		return false
	}
	for _, other := range t.answers {
		if peer := l.find(other.Address); peer != nil {
			peer.compare(now, other, answer)
			isNews = s.compare(now, answer, other) || isNews
		}
	}
	t.answers = append(t.answers, answer)
	return isNews
}

func hasServer(answers []evidence.Server, addr netip.Addr) bool {
	return slices.ContainsFunc(answers, func(s evidence.Server) bool { return s.Address == addr })
}

func (l *serverLog) transactionOf(now time.Time, reply probe.ServerReply) *transaction {
	l.transactions = slices.DeleteFunc(l.transactions, func(t *transaction) bool { return now.Sub(t.began) > 2*offerTime })
	if i := slices.IndexFunc(l.transactions, func(t *transaction) bool { return t.id == reply.Transaction }); i >= 0 {
		return l.transactions[i]
	}
	if reply.IsOffer && now.Sub(l.lastSearch) > offerTime {
		l.searches++
		l.lastSearch = now
	}
	l.lastNumber++
	t := &transaction{id: reply.Transaction, number: l.lastNumber, began: now}
	if len(l.transactions) < maxTransactions {
		l.transactions = append(l.transactions, t)
	}
	return t
}

// compare notes how another server has answered the same client, and reports whether that makes it a new rival.
func (s *heardServer) compare(now time.Time, own, other evidence.Server) (isNewRival bool) {
	list, opposite := &s.partners, &s.rivals
	if siterules.Contradict(own, other) {
		list, opposite = opposite, list
	}
	isOther := func(answer comparison) bool { return answer.Address == other.Address }
	*opposite = slices.DeleteFunc(*opposite, isOther)
	if i := slices.IndexFunc(*list, isOther); i >= 0 {
		(*list)[i] = comparison{other, now}
		return false
	}
	if len(*list) == maxServers {
		return false
	}
	*list = append(*list, comparison{other, now})
	return list == &s.rivals
}

// inherit notes a lease that is older than the daemon, with the problem that its entry has. That may be the zero value.
func (l *serverLog) inherit(now time.Time, server netip.Addr, recorded entryproblem.Problem) {
	s := l.add(server)
	if s == nil {
		return
	}
	s.isInherited = true
	s.recorded = cmp.Or(s.recorded, recorded)
	s.recordedRead = now
}

// rivalryOf returns what the log knows about the strongest rival of a lease's server. A lease that a partner supports has none.
func (l *serverLog) rivalryOf(now time.Time, lease evidence.Server) (r siterules.Rivalry, ok bool) {
	s := l.find(lease.Address)
	if s == nil {
		return r, false
	}
	lease.MAC = s.mac
	if slices.ContainsFunc(s.partners, func(partner comparison) bool {
		return partner.MAC != s.mac && !siterules.Contradict(lease, partner.Server)
	}) {
		return r, false
	}
	isSameDevice := func(partner comparison) bool { return partner.MAC == s.mac } // It may have an identifier in each subnet.
	for _, offer := range s.rivals {
		other := l.find(offer.Address)
		if l.isGone(other) || now.Sub(offer.heard) > evidenceLasts || slices.ContainsFunc(other.partners, isSameDevice) {
			continue
		}
		found := siterules.Rivalry{Lease: lease, Other: offer.Server, IsServerGone: l.isGone(s)}
		switch {
		case s.precedes(other):
			found.Seniority = siterules.Earlier
			found.LaterIsSelective = !other.answersAnyClient
		case other.precedes(s):
			found.Seniority = siterules.Later
			found.LaterIsSelective = !s.answersAnyClient
			found.IsNewcomer = s.recorded.IsOwn || s.firstHeard-other.firstHeard >= searchesUntilGone
		}
		if !ok || found.Seniority == siterules.Later && r.Seniority != siterules.Later || r.Seniority == siterules.Earlier {
			r = found
			ok = true
		}
	}
	return r, ok
}

// precedes reports whether a server was there before another one. Leases are older than anything that the daemon has heard.
func (s *heardServer) precedes(other *heardServer) bool {
	switch {
	case s.recorded.Reason != "":
		return false
	case other.recorded.Reason != "":
		return other.recorded.IsOwn
	case s.isInherited || other.isInherited:
		return !other.isInherited
	}
	return s.firstOffer < other.firstAnswer
}

// recordedProblemOf returns what the previous daemon has found about a server's leases, until this one has had time to judge them.
func (l *serverLog) recordedProblemOf(now time.Time, server netip.Addr) entryproblem.Problem {
	s := l.find(server)
	if s == nil || now.Sub(s.recordedRead) > recordedLasts {
		return entryproblem.Problem{}
	}
	return s.recorded
}
