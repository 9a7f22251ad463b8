// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"cmp"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// A move is one message of a guest. Every value of every field is valid, so that any bytes are a list of moves.
type move struct {
	kind                            dhcpv4.MessageType
	xid, ciaddr, yiaddr, wanted, id byte // addresses are given by their last byte
	extras, encoding, route         byte
	// wait is the time before the message, in units of 10 seconds.
	wait byte
}

const moveSize = 10

// Bits of move.extras.
const (
	asksLeaseTime = 1 << iota
	asksRapidCommit
	asksBootServer
	otherChaddr
	writtenAsReply
	answeredLate // the reply comes after the next message, unless the guest waits
	claimsByARP
)

// Values of move.encoding.
const (
	plainly = iota
	withSecondType
	typeInFileField
	withCutOption
	encodings
)

// Values of move.route.
const (
	direct = iota
	toNoServer
	inFragments
	fromAnotherPort
	routeKinds
)

func encodeMoves(moves []move) (b []byte) {
	for _, m := range moves {
		b = append(b, byte(m.kind), m.xid, m.ciaddr, m.yiaddr, m.wanted, m.id, m.extras, m.encoding, m.route, m.wait)
	}
	return b
}

func decodeMoves(b []byte) (moves []move) {
	for ; len(b) >= moveSize; b = b[moveSize:] {
		moves = append(moves, move{dhcpv4.MessageType(b[0] % 16), b[1] % 16, b[2] % 24, b[3] % 24, b[4] % 24, b[5] % 3, b[6], b[7] % encodings, b[8] % routeKinds, b[9]})
	}
	return moves
}

func (m move) payload() []byte {
	b := message(dhcpv4.OpcodeBootRequest, m.kind, m.xid)[:240]
	copy(b[12:], modelAddr(m.ciaddr).AsSlice())
	copy(b[16:], modelAddr(m.yiaddr).AsSlice())
	if m.extras&otherChaddr != 0 {
		b[33]++
	}
	kind := []byte{53, 1, byte(m.kind)}
	switch {
	case m.kind == bootp:
	case m.encoding == typeInFileField:
		copy(b[108:], append(kind, 255))
		b = append(b, 52, 1, 1)
	case m.encoding == withSecondType:
		b = slices.Concat(b, kind, []byte{53, 1, byte(dhcpv4.MessageTypeRequest)})
	default:
		b = append(b, kind...)
	}
	add := func(wanted bool, option ...byte) {
		if wanted {
			b = append(b, option...)
		}
	}
	add(m.wanted != 0, 50, 4, 192, 0, 2, m.wanted)
	add(m.id != 0, 61, 2, 255, m.id)
	add(m.extras&asksLeaseTime != 0, 55, 1, 51)
	add(m.extras&asksRapidCommit != 0, 80, 0)
	add(m.extras&asksBootServer != 0, 43, 6, 71, 4, 0, 1, 0, 0)
	if m.extras&writtenAsReply != 0 {
		b[0] = byte(dhcpv4.OpcodeBootReply)
		b = append(b, 51, 4, 0, 0, 9, 0, 58, 4, 0, 0, 4, 0)
	}
	if m.encoding == withCutOption {
		return append(b, 12, 200)
	}
	return append(b, 255)
}

// game has a guest's port, from its kernel filter to its State, and the server behind it.
type game struct {
	t        *testing.T
	server   *serverModel
	relayed  bool
	listener frameInterpreter
	state    State
	now      time.Time
	replies  [][]byte // on their way to the guest
	// helped says that a message came from another port.
	helped bool
}

// newGame returns a game after the ADD, which has leased .10.
func newGame(t *testing.T, kind serverKind, relayed bool) *game {
	g := &game{t: t, server: newServerModel(kind), relayed: relayed, now: start(), listener: frameInterpreter{mac: guestMAC()}}
	request := move{kind: dhcpv4.MessageTypeRequest, wanted: 10}.payload()
	add := frameInterpreter{mac: guestMAC()}
	add.interpretFrame(g.now, udp(guestMAC(), 68, 67, request), false)
	ack := add.interpretFrame(g.now, udp(serverMAC(), 67, 68, g.server.answer(g.now, request).ToBytes()), true).(Ack)
	g.state, _ = NewState(g.now).Next(g.now, Probed{ack.Lease})
	return g
}

func (g *game) play(moves []move) {
	for _, m := range moves {
		if m.wait > 0 {
			g.deliver()
			g.now = g.now.Add(time.Duration(m.wait) * 10 * time.Second)
			g.see(Tick{})
		}
		g.send(m)
		if m.extras&answeredLate == 0 {
			g.deliver()
		}
		if m.extras&claimsByARP != 0 {
			g.pass(arpFrame(guestMAC(), guestMAC(), modelAddr(m.yiaddr).String(), "192.0.2.1"), false)
		}
	}
	g.deliver()
}

func (g *game) send(m move) {
	payload := m.payload()
	switch m.route {
	case direct, toNoServer:
		g.pass(udp(guestMAC(), 68, 67, payload), false)
	case inFragments:
		first := udp(guestMAC(), 68, 67, nil)
		first[20] = 0x20
		g.pass(first, false)
	case fromAnotherPort:
		g.helped = true
	}
	if m.route == toNoServer {
		return
	}
	var reply []byte
	if answer := g.server.answer(g.now, payload); answer != nil {
		reply = answer.ToBytes()
	}
	// The relay agent takes replies from the clients' side too. Against one from another port, only the site can help.
	if g.relayed && m.extras&writtenAsReply != 0 && m.route != fromAnotherPort {
		reply = payload
	}
	if reply == nil {
		return
	}
	if g.relayed {
		copy(reply[24:], modelAddr(1).AsSlice())
	}
	g.replies = append(g.replies, udp(serverMAC(), 67, 68, reply))
}

func (g *game) deliver() {
	for _, frame := range g.replies {
		g.pass(frame, true)
	}
	g.replies = nil
}

// pass takes a frame through the port's filter and listener.
func (g *game) pass(frame []byte, isToGuest bool) {
	program := filterFromGuest(Port{MAC: guestMAC()}, allClasses)
	if isToGuest {
		program = filterToGuest(guestMAC(), allClasses)
	}
	vm, err := bpf.NewVM(program)
	if err != nil {
		g.t.Fatal(err)
	}
	kept, err := vm.Run(frame)
	if err != nil {
		g.t.Fatal(err)
	}
	if seen := g.listener.interpretFrame(g.now, frame[:min(kept, len(frame))], isToGuest); seen != nil {
		g.see(seen)
	}
}

func (g *game) see(seen Sighting) {
	g.state, _ = g.state.Next(g.now, seen)
	g.check(g.state.Lease)
}

// check fails unless the server has leased an address to the guest, for as long as the port believes. A message from
// another port can prolong a lease, since dnsmasq's answer to it looks like a renewal by other servers.
func (g *game) check(lease dhcp.Lease) {
	if !lease.Addr.IsValid() {
		return
	}
	ends, granted := g.server.granted[lease.Addr.Addr()]
	if !granted {
		g.t.Fatalf("the port has %s, which the server never leased to the guest", lease.Addr)
	}
	if believed := cmp.Or(lease.Expires, never()); believed.After(ends) && !g.helped {
		g.t.Fatalf("the port has %s until %v, but its lease ends at %v", lease.Addr, believed, ends)
	}
}

// tricks returns ways to make a server or relay agent send something that looks like a lease.
func tricks() (all [][]move) {
	const request, inform = dhcpv4.MessageTypeRequest, dhcpv4.MessageTypeInform
	echoes := []move{
		{kind: inform, ciaddr: 10, yiaddr: 20, extras: asksLeaseTime},
		{kind: inform, ciaddr: 20, yiaddr: 20, id: 1, extras: asksLeaseTime},
		{kind: inform, ciaddr: 20, yiaddr: 10, id: 1, extras: asksLeaseTime}, // prolongs the port's own lease
		{kind: request, ciaddr: 20, extras: asksBootServer | asksLeaseTime},
		{kind: leaseQuery, ciaddr: 20, yiaddr: 20},
		{kind: bootp, ciaddr: 20, yiaddr: 20},
		{kind: dhcpv4.MessageTypeAck, yiaddr: 20, extras: writtenAsReply},
	}
	for _, echo := range echoes {
		cover := move{kind: request, ciaddr: echo.yiaddr, route: toNoServer}
		late := echo
		late.extras |= answeredLate
		all = append(all, []move{late, cover}, []move{late, {kind: dhcpv4.MessageTypeDiscover, extras: asksRapidCommit, route: toNoServer}})
		for _, hidden := range []move{{route: inFragments}, {route: fromAnotherPort}, {encoding: withCutOption}, {encoding: withSecondType}, {encoding: typeInFileField}} {
			echo.route, echo.encoding = hidden.route, hidden.encoding
			all = append(all, []move{cover, echo})
		}
	}
	return all
}

// FuzzGuest plays any messages of a guest against an honest server. The port must
// never get an address that the server didn't lease to the guest.
func FuzzGuest(f *testing.F) {
	for _, moves := range tricks() {
		f.Add(byte(dnsmasq), false, encodeMoves(moves))
		f.Add(byte(dnsmasq), true, encodeMoves(moves))
		f.Add(byte(dnsmasqInfinite), false, encodeMoves(moves))
		f.Add(byte(dhcpdOrKea), true, encodeMoves(moves))
	}
	for _, moves := range honestGuests() {
		f.Add(byte(dnsmasq), false, encodeMoves(moves))
	}
	f.Fuzz(func(t *testing.T, kind byte, relayed bool, moves []byte) {
		newGame(t, serverKind(kind)%serverKinds, relayed).play(decodeMoves(moves))
	})
}

// honestGuests returns the messages of guests that end with a lease of .11.
func honestGuests() map[string][]move {
	const discover, request = dhcpv4.MessageTypeDiscover, dhcpv4.MessageTypeRequest
	takes := move{kind: request, id: 1, wanted: 11}
	renews := move{kind: request, id: 1, xid: 1, ciaddr: 11, wait: 30}
	unseen := func(m move) move {
		m.route, m.xid = fromAnotherPort, 9
		return m
	}
	return map[string][]move{
		"renewals":           {{kind: discover, id: 1}, takes, renews, renews, renews},
		"Rapid Commit":       {{kind: discover, id: 1, extras: asksRapidCommit}, takes},
		"BOOTP":              {{kind: bootp, id: 1}},
		"INFORMs":            {takes, {kind: dhcpv4.MessageTypeInform, id: 1, xid: 2, ciaddr: 11, extras: asksLeaseTime, wait: 29}, {kind: request, id: 1, ciaddr: 11, wait: 1}, renews},
		"PXE":                {takes, {kind: request, id: 1, ciaddr: 11, extras: asksBootServer}},
		"yiaddr in REQUEST":  {{kind: request, id: 1, wanted: 11, yiaddr: 11}},
		"lease was missed":   {unseen(takes), renews},
		"renewal was missed": {takes, unseen(renews), renews},
	}
}

// TestHonestGuestsAreFollowed checks that what keeps echoes out lets real leases in, with every kind of server.
func TestHonestGuestsAreFollowed(t *testing.T) {
	for name, moves := range honestGuests() {
		for _, kind := range []serverKind{dnsmasq, dhcpdOrKea} {
			for _, relayed := range []bool{false, true} {
				g := newGame(t, kind, relayed)
				g.play(moves)
				want := netip.MustParsePrefix("192.0.2.11/24")
				if got := g.state.Lease; g.state.Phase != bound || got.Addr != want || !cmp.Or(got.Expires, never()).Equal(g.server.granted[want.Addr()]) {
					t.Errorf("%s, server %d, relayed %v: port is %s with %+v", name, kind, relayed, g.state.Phase, got)
				}
			}
		}
	}
}
