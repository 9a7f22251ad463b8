// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
)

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
					id.OptionData = defaultDUID([]byte{2, 0, 0, 0, 0, 0x78})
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
