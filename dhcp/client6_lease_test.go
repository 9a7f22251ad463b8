// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

var leased6 = netip.MustParseAddr("2001:db8::77")

// server6 is a scripted DHCPv6 server that gives every client the same address.
type server6 struct {
	mu sync.Mutex
	// addr is the address that the server gives. If refuse is set, it answers with that status instead.
	addr   netip.Addr
	refuse iana.StatusCode
	silent bool
	taken  []netip.Addr // addresses that another station uses
	sent   []string     // the messages of the clients, in words
}

func (s *server6) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *server6) took() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	sent := s.sent
	s.sent = nil
	return sent
}

func (s *server6) answer(frame []byte) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if kind, target, from, _, ok := ether.ParseNeighbor(frame); ok {
		// The client has to ask from its link-local address, because a port may be barred from sending from ::.
		if kind == ether.NeighborSolicitation && from == ether.LinkLocal(clientHW) && slices.Contains(s.taken, target) {
			return [][]byte{ether.AdvertisementFrame(serverHW, clientHW, target, from)}
		}
		return nil
	}
	udp, _, ok := ether.IPPayload(frame, ether.ProtocolUDP)
	if !ok {
		return nil
	}
	m, err := dhcpv6.MessageFromBytes(udp[ether.UDPHeaderLen:])
	if err != nil {
		s.sent = append(s.sent, err.Error())
		return nil
	}
	what := strings.ToLower(m.MessageType.String())
	if asked := m.Options.OneIANA().Options.OneAddress(); asked != nil {
		what += " " + asked.IPv6Addr.String()
	}
	if m.GetOneOption(dhcpv6.OptionServerID) != nil {
		what += " of the server"
	}
	if s.sent = append(s.sent, what); s.silent {
		return nil
	}
	return [][]byte{s.reply(m)}
}

func (s *server6) reply(m *dhcpv6.Message, edits ...func(*dhcpv6.Message)) []byte {
	r := &dhcpv6.Message{MessageType: dhcpv6.MessageTypeReply, TransactionID: m.TransactionID}
	if m.MessageType == dhcpv6.MessageTypeSolicit {
		r.MessageType = dhcpv6.MessageTypeAdvertise
	}
	r.AddOption(m.GetOneOption(dhcpv6.OptionClientID))
	r.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionServerID, OptionData: dhcpwire.DefaultDUID(serverHW)})
	if m.MessageType == dhcpv6.MessageTypeConfirm {
		status := iana.StatusSuccess
		if s.refuse == iana.StatusNotOnLink {
			status = s.refuse
		}
		r.AddOption(&dhcpv6.OptStatusCode{StatusCode: status})
		return replyFrame6(r.ToBytes())
	}
	if m.MessageType == dhcpv6.MessageTypeInformationRequest {
		for _, e := range edits {
			e(r)
		}
		return replyFrame6(r.ToBytes())
	}
	ia := &dhcpv6.OptIANA{IaId: m.Options.OneIANA().IaId, T1: 30 * time.Minute, T2: 48 * time.Minute}
	if s.refuse != 0 {
		ia.Options.Add(&dhcpv6.OptStatusCode{StatusCode: s.refuse, StatusMessage: "no"})
	} else {
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: s.addr.AsSlice(), PreferredLifetime: time.Hour, ValidLifetime: 2 * time.Hour})
	}
	r.AddOption(ia)
	for _, e := range edits {
		e(r)
	}
	return replyFrame6(r.ToBytes())
}

func replyFrame6(message []byte) []byte {
	udp := append([]byte{547 >> 8, 547 & 0xff, 546 >> 8, 546 & 0xff, byte((len(message) + 8) >> 8), byte(len(message) + 8), 0, 0}, message...)
	return ether.IPFrame(serverHW, clientHW, ether.LinkLocal(serverHW), ether.LinkLocal(clientHW), ether.ProtocolUDP, 64, udp, 6)
}

func client6() Client {
	return Client{Netns: "/run/netns/pod", IfName: "net1", Config: Config{HardwareAddr: clientHW, IPv6: true}}
}

// onStage6 runs a test on a stage on which the key a has got an IPv6 lease.
func onStage6(t *testing.T, test func(s *stage, server *server6, lease Lease)) {
	onStage(t, func(s *stage) {
		server := &server6{addr: leased6}
		s.server6 = server.answer
		if err := s.k.Seek(s.t.Context(), "a", client6()); err != nil {
			t.Fatal(err)
		}
		s.until(time.Now().Add(5 * time.Second))
		lease, ok := s.k.Lease("a")
		if want := []string{"solicit", "request 2001:db8::77 of the server"}; !ok || cmp.Diff(want, server.took()) != "" {
			t.Fatalf("lease %+v, sent other than %v", lease, want)
		}
		if lease.Addr != netip.PrefixFrom(leased6, 128) || lease.Expires.Sub(lease.Acquired) != 2*time.Hour || lease.Renew.Sub(lease.Acquired) != 30*time.Minute {
			t.Errorf("lease %+v", lease)
		}
		if told := s.heard(); len(told) != 1 || !strings.HasPrefix(told[0], "a: invalid IP to 2001:db8::77") {
			t.Errorf("told %v", told)
		}
		test(s, server, lease)
	})
}

// TestKeeperRenews6: the Keeper renews a lease at T1. If the lease's server is silent, it asks
// all servers from T2 on. When the lease expires, it reports the loss and looks for a new one.
func TestKeeperRenews6(t *testing.T) {
	onStage6(t, func(s *stage, server *server6, lease Lease) {
		s.until(lease.Renew.Add(-time.Second))
		if got := server.took(); len(got) != 0 {
			t.Errorf("sent before T1: %v", got)
		}
		s.until(lease.Renew.Add(time.Minute))
		if diff := cmp.Diff([]string{"renew 2001:db8::77 of the server"}, server.took()); diff != "" {
			t.Error(diff)
		}
		renewed, _ := s.k.Lease("a")
		server.set(func() { server.silent = true })
		s.until(renewed.Rebind.Add(-time.Second))
		server.took()
		s.until(renewed.Rebind.Add(2 * time.Minute))
		if got := server.took(); len(got) == 0 || got[len(got)-1] != "rebind 2001:db8::77" {
			t.Errorf("sent %v", got)
		}
		s.heard()
		s.until(renewed.Expires.Add(time.Second))
		if diff := cmp.Diff([]string{"a: 2001:db8::77 lost"}, s.heard()); diff != "" {
			t.Error(diff)
		}
		other := netip.MustParseAddr("2001:db8::78")
		server.set(func() { server.silent, server.addr = false, other })
		s.until(renewed.Expires.Add(time.Hour))
		if now, ok := s.k.Lease("a"); !ok || now.Addr.Addr() != other {
			t.Errorf("lease %+v", now)
		}
	})
}

// TestKeeperRefused6: the Keeper gives up its address if the server refuses even a REQUEST for it, or grants another one.
func TestKeeperRefused6(t *testing.T) {
	for name, change := range map[string]func(*server6){
		"no binding":      func(s *server6) { s.refuse = iana.StatusNoBinding },
		"another address": func(s *server6) { s.addr = netip.MustParseAddr("2001:db8::78") },
	} {
		t.Run(name, func(t *testing.T) {
			onStage6(t, func(s *stage, server *server6, lease Lease) {
				server.set(func() { change(server) })
				s.until(lease.Renew.Add(time.Minute))
				if told := s.heard(); len(told) == 0 || told[0] != "a: 2001:db8::77 lost" {
					t.Errorf("told %v", told)
				}
			})
		})
	}
}

// TestDuplicate6: the client declines an address that another station uses, and gets another one.
func TestDuplicate6(t *testing.T) {
	onStage(t, func(s *stage) {
		server := &server6{addr: leased6, taken: []netip.Addr{leased6}}
		s.server6 = server.answer
		if err := s.k.Seek(s.t.Context(), "a", client6()); err != nil {
			t.Fatal(err)
		}
		s.until(time.Now().Add(2500 * time.Millisecond))
		if got := server.took(); !slices.Contains(got, "decline 2001:db8::77 of the server") {
			t.Errorf("sent %v", got)
		}
		if _, ok := s.k.Lease("a"); ok {
			t.Error("the address is used")
		}
		server.set(func() { server.addr = netip.MustParseAddr("2001:db8::78") })
		s.until(time.Now().Add(time.Minute))
		if lease, ok := s.k.Lease("a"); !ok || lease.Addr.Addr() != server.addr {
			t.Errorf("lease %+v", lease)
		}
	})
}

// TestPreference6: the client chooses the server with the higher preference, even if its offer comes later.
func TestPreference6(t *testing.T) {
	onStage(t, func(s *stage) {
		server, other := &server6{addr: leased6}, &server6{addr: netip.MustParseAddr("2001:db8::78")}
		otherID := dhcpwire.DefaultDUID(net.HardwareAddr{2, 0, 0, 0, 0, 0x78})
		s.server6 = func(frame []byte) [][]byte {
			answers := server.answer(frame)
			udp, _, ok := ether.IPPayload(frame, ether.ProtocolUDP)
			if !ok {
				return answers
			}
			m, _ := dhcpv6.MessageFromBytes(udp[ether.UDPHeaderLen:])
			answer := other.reply(m, func(r *dhcpv6.Message) {
				r.UpdateOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionServerID, OptionData: otherID})
				r.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionPreference, OptionData: []byte{7}})
			})
			if m.MessageType == dhcpv6.MessageTypeSolicit {
				return append(answers, answer)
			}
			if !bytes.Contains(udp, otherID) {
				t.Errorf("the %v names another server: % x", m.MessageType, udp)
			}
			return [][]byte{answer}
		}
		if err := s.k.Seek(s.t.Context(), "a", client6()); err != nil {
			t.Fatal(err)
		}
		s.until(time.Now().Add(5 * time.Second))
		if diff := cmp.Diff([]string{"solicit", "request 2001:db8::78 of the server"}, server.took()); diff != "" {
			t.Error(diff)
		}
	})
}

// TestMoveAndRelease6: after a Move, the Keeper has the lease confirmed by a REBIND. Release gives it back.
func TestMoveAndRelease6(t *testing.T) {
	onStage6(t, func(s *stage, server *server6, lease Lease) {
		if err := errors.Join(s.k.Move(s.t.Context(), "a", "b"), s.k.Seek(s.t.Context(), "b", client6())); err != nil {
			t.Fatal(err)
		}
		s.until(time.Now().Add(5 * time.Second))
		if diff := cmp.Diff([]string{"rebind 2001:db8::77"}, server.took()); diff != "" {
			t.Error(diff)
		}
		if now, ok := s.k.Lease("b"); !ok || now.Addr != lease.Addr || !bytes.Equal(now.ServerID, lease.ServerID) {
			t.Errorf("lease %+v", now)
		}
		if err := s.k.Release(s.t.Context(), "b"); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff([]string{"release 2001:db8::77 of the server"}, server.took()); diff != "" {
			t.Error(diff)
		}
	})
}

// TestForgotten6: if no server knows the lease after a Move, the Keeper gets a new one.
func TestForgotten6(t *testing.T) {
	onStage6(t, func(s *stage, server *server6, _ Lease) {
		server.set(func() { server.refuse = iana.StatusNoBinding })
		if err := errors.Join(s.k.Move(s.t.Context(), "a", "b"), s.k.Seek(s.t.Context(), "b", client6())); err != nil {
			t.Fatal(err)
		}
		s.until(time.Now().Add(500 * time.Millisecond))
		server.set(func() { server.refuse, server.silent = 0, true })
		s.until(time.Now().Add(4 * time.Second))
		server.set(func() { server.silent, server.addr = false, netip.MustParseAddr("2001:db8::78") })
		s.until(time.Now().Add(15 * time.Second))
		if lease, ok := s.k.Lease("b"); !ok || lease.Addr.Addr() != server.addr {
			t.Errorf("lease %+v, sent %v", lease, server.took())
		}
	})
}

// FuzzReply6: whatever a frame contains, parseReply returns an error or a valid lease.
func FuzzReply6(f *testing.F) {
	q := wideQuestion(dhcpv6.MessageTypeRequest)
	f.Add(readCapture(f, "dhcp6s-nobinding"), byte(dhcpv6.MessageTypeRenew))
	f.Add(readCapture(f, "dhcp6s-reply"), byte(dhcpv6.MessageTypeRequest))
	s := &server6{addr: leased6}
	m := q.newMessage(0)
	f.Add(s.reply(m), byte(dhcpv6.MessageTypeRequest))
	f.Add(s.reply(m, func(r *dhcpv6.Message) { r.AddOption(dhcpv6.OptDNS(leased6.AsSlice())) }), byte(dhcpv6.MessageTypeRenew))
	f.Add(ether.SolicitationFrame(serverHW, ether.LinkLocal(serverHW), leased6), byte(dhcpv6.MessageTypeSolicit))
	f.Fuzz(func(t *testing.T, frame []byte, kind byte) {
		q := q
		q.kind, q.addr = dhcpv6.MessageType(kind), leased6
		q.held = q.kind == dhcpv6.MessageTypeRenew || q.kind == dhcpv6.MessageTypeRebind
		ether.ParseNeighbor(frame)
		if wish := serverPreference(frame); wish < 0 || wish > math.MaxUint8 {
			t.Errorf("preference %d", wish)
		}
		lease, err := q.parseReply(frame)
		if err != nil || q.expectsOnlyStatus() || q.kind == dhcpv6.MessageTypeInformationRequest {
			return
		}
		if !isHost6(lease.Addr.Addr()) || lease.Addr.Bits() != 128 || len(lease.ServerID) == 0 {
			t.Errorf("lease %+v", lease)
		}
		if !lease.Expires.IsZero() && !(lease.Acquired.Before(lease.Renew) && lease.Renew.Before(lease.Rebind) && lease.Rebind.Before(lease.Expires)) {
			t.Errorf("times of %+v", lease)
		}
	})
}

// TestKeeperProperty6: whatever the servers do, the Keeper uses no address after its lease has expired.
func TestKeeperProperty6(t *testing.T) {
	for seed := range uint64(seed.Count(20)) {
		onStage6(t, func(s *stage, server *server6, _ Lease) {
			random := rand.New(rand.NewPCG(seed, 6))
			used := leased6.String() // by what the callbacks say
			for range 60 {
				server.set(func() {
					server.silent = random.IntN(3) == 0
					server.refuse = []iana.StatusCode{0, 0, 0, iana.StatusNoBinding, iana.StatusNoAddrsAvail, iana.StatusNotOnLink}[random.IntN(6)]
					server.addr = netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(1 + random.IntN(3))})
				})
				s.until(time.Now().Add(time.Duration(random.Int64N(int64(time.Hour)))))
				switch random.IntN(8) {
				case 0:
					s.restart()
				case 1:
					s.k.Confirm("a")
				case 2:
					s.k.Refresh("a")
				}
				for _, told := range s.heard() {
					_, now, _ := strings.Cut(told, " to ")
					used, _, _ = strings.Cut(now, " ") // "" after a loss
				}
				has := ""
				if lease, ok := s.k.Lease("a"); ok {
					has = lease.Addr.Addr().String()
				}
				if used != has {
					t.Fatalf("seed %d: the caller uses %q, and the lease is %q", seed, used, has)
				}
			}
			server.set(func() { server.silent, server.refuse = false, 0 })
			s.until(time.Now().Add(3 * time.Hour))
			if _, ok := s.k.Lease("a"); !ok || s.ports != 0 {
				t.Errorf("seed %d: lease %v, %d ports open", seed, ok, s.ports)
			}
		})
	}
}

// wideQuestion returns the question that the captured replies of dhcp6s answer.
func wideQuestion(kind dhcpv6.MessageType) query6 {
	mac := []byte{0x0a, 0x58, 0, 0, 0, 7}
	client := Config{HardwareAddr: mac, IPv6: true}.withDefaults()
	return query6{kind: kind, xid: dhcpv6.TransactionID{1, 2, 3}, addr: leased6, held: true, iaid: iaid(mac), client: client, sent: requestedAt}
}

func TestWIDEReplies(t *testing.T) {
	_, err := wideQuestion(dhcpv6.MessageTypeRenew).parseReply(readCapture(t, "dhcp6s-nobinding"))
	if _, ok := errors.AsType[*noBindingError](err); !ok {
		t.Errorf("reply to RENEW: %v, want no binding", err)
	}
	lease, err := wideQuestion(dhcpv6.MessageTypeRequest).parseReply(readCapture(t, "dhcp6s-reply"))
	if err != nil || lease.Addr.Addr() != leased6 || !slices.Equal(lease.Search, []string{"example.com"}) {
		t.Errorf("reply to REQUEST: %+v, %v, want %s and example.com", lease, err, leased6)
	}
}

func TestNoBinding(t *testing.T) {
	const renew, rebind, request = dhcpv6.MessageTypeRenew, dhcpv6.MessageTypeRebind, dhcpv6.MessageTypeRequest
	const ok, unknown, full = iana.StatusSuccess, iana.StatusNoBinding, iana.StatusNoAddrsAvail
	type replies map[dhcpv6.MessageType][]iana.StatusCode
	for name, test := range map[string]struct {
		replies     replies
		otherServer bool
		want        string
	}{
		"RENEW":                   {replies: replies{renew: {unknown}, request: {ok}}, want: "renewed"},
		"REBIND":                  {replies: replies{rebind: {unknown}, request: {ok}}, otherServer: true, want: "renewed"},
		"a slower server has it":  {replies: replies{rebind: {unknown, ok}, request: {full}}, want: "renewed"},
		"REQUEST unanswered":      {replies: replies{renew: {unknown}}, want: "kept"},
		"server failure":          {replies: replies{renew: {iana.StatusUnspecFail}}, want: "kept"},
		"refused by other server": {replies: replies{rebind: {unknown}, request: {full}}, otherServer: true, want: "kept"},
		"refused":                 {replies: replies{renew: {unknown}, request: {full}}, want: "lost"},
	} {
		t.Run(name, func(t *testing.T) {
			onStage6(t, func(s *stage, _ *server6, lease Lease) {
				id := &dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionServerID, OptionData: lease.ServerID}
				if test.otherServer {
					id.OptionData = dhcpwire.DefaultDUID([]byte{2, 0, 0, 0, 0, 0x78})
				}
				s.mu.Lock()
				s.server6 = func(frame []byte) (frames [][]byte) {
					payload, _, _, _ := dhcpPayload(frame, dhcpv6.DefaultServerPort)
					m, err := dhcpv6.MessageFromBytes(payload)
					if err != nil {
						return nil
					}
					for _, status := range test.replies[m.MessageType] {
						server := &server6{addr: leased6, refuse: status}
						frames = append(frames, server.reply(m, func(r *dhcpv6.Message) { r.UpdateOption(id) }))
					}
					return frames
				}
				s.mu.Unlock()
				s.until(lease.Rebind.Add(2 * time.Minute))
				got := "kept"
				if now, has := s.k.Lease("a"); !has || slices.Contains(s.heard(), "a: 2001:db8::77 lost") {
					got = "lost"
				} else if now.Expires.After(lease.Expires) {
					got = "renewed"
				}
				if got != test.want {
					t.Errorf("the lease is %s, want %s", got, test.want)
				}
			})
		})
	}
}

// TestSlowServerRenews6 has a server reply after three seconds, which is in time for a renewal of IPv4 too.
func TestSlowServerRenews6(t *testing.T) {
	onStage6(t, func(s *stage, server *server6, lease Lease) {
		var w *wire
		w = newWire(s.t, func(request sent) [][]byte {
			w.later(3*time.Second, server.answer(request.frame)...)
			return nil
		})
		if _, err := renewLease6(s.t.Context(), w, client6().Config, keeperOptions{now: time.Now}, lease, false, renewTimeout); err != nil {
			s.t.Error(err)
		}
	})
}
