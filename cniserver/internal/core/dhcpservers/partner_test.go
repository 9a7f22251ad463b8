// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcpservers

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestPartnerServesClients tests a server that answers nobody, as Kea's standby does once its primary has returned.
func TestPartnerServesClients(t *testing.T) {
	const clients = 5
	for _, test := range []struct {
		name string
		// wasSilent says that the server has failed a test before its partner began to answer.
		wasSilent bool
		// grants is the number of renewals that the partner answers, and requests the number that the test is to send.
		grants, requests int
		answer           probe.Answer
	}{
		{"the partner renews all leases", false, clients, clients, probe.Unknown},
		{"the partner takes over late", true, clients, clients, probe.Unknown},
		{"the partner stops answering", false, 2, 3, probe.Unknown},
		{"there is no partner", false, 0, 2, probe.No},
	} {
		s := &site{server: Server{Addr: netip.MustParseAddr("192.0.2.2")}, clock: time.Unix(1e9, 0)}
		s.Table = NewTable(func() time.Time { return s.clock })
		s.AddOwner(s)
		unanswered := func(context.Context) probe.Answer { return probe.No }
		if test.wasSilent {
			s.Test(t.Context(), s.server, s.clock, unanswered)
			s.clock = s.clock.Add(LongestTestGap)
		}
		requests := 0
		for i := range clients {
			granted := time.Unix(int64(i), 0)
			s.clients = append(s.clients, KnownClient{Granted: granted, Renew: func(context.Context) error {
				requests++
				if requests > test.grants {
					return rawlink.ErrNoAnswer
				}
				s.NoteReply(s.server.Segment, dhcpreply.Reply{Server: netip.MustParseAddr("192.0.2.1")})
				s.clients = slices.DeleteFunc(slices.Clone(s.clients), func(c KnownClient) bool { return c.Granted.Equal(granted) })
				return nil
			}})
		}
		answer := s.Test(t.Context(), s.server, s.clock, unanswered)
		isSilent := s.StatusOf(s.server).IsSilent()
		if answer != test.answer || isSilent != (test.grants == 0) || requests != test.requests {
			t.Errorf("%s: got the answer %v, silent %v and %d renewals, want %v, %v and %d",
				test.name, answer, isSilent, requests, test.answer, test.grants == 0, test.requests)
		}
	}
}
