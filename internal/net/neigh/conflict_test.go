// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

var (
	senderMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	ownerMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 2}
	otherMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 3}
	addr4     = netip.MustParseAddr("192.0.2.7")
	addr6     = netip.MustParseAddr("2001:db8::7")
	gateway   = netip.MustParseAddr("192.0.2.1")
)

// replies maps the number of a sent frame, counted from 1, to the frame that comes back.
type replies map[int][]byte

// scriptedConn is a rawlink.Conn whose peer sends fixed replies.
type scriptedConn struct {
	replies replies
	sendErr error
	sent    int
	rx      chan []byte
}

func newConn(r replies) *scriptedConn {
	return &scriptedConn{replies: r, rx: make(chan []byte, len(r))}
}

func (c *scriptedConn) SelectFamily(netip.Addr) error { return nil }

func (c *scriptedConn) Send([]byte) error {
	c.sent++
	if frame, ok := c.replies[c.sent]; ok {
		time.AfterFunc(time.Millisecond, func() { c.rx <- frame })
	}
	return c.sendErr
}

func (c *scriptedConn) Receive(ctx context.Context) ([]byte, error) {
	select {
	case frame := <-c.rx:
		return frame, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func arpReply(mac net.HardwareAddr, addr netip.Addr) []byte {
	return ether.ARPFrame(ether.ARPOpReply, senderMAC, mac, addr, senderMAC, netip.IPv4Unspecified())
}

// TestGuestCheckHearsASlowHolder has the address's holder reply a tenth of a second after the next hop, which QuickCheck misses.
func TestGuestCheckHearsASlowHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConn(replies{2: arpReply(otherMAC, gateway), 3: arpReply(otherMAC, addr4)})
		time.AfterFunc(100*time.Millisecond, func() { c.rx <- arpReply(otherMAC, addr4) })
		got, err := DetectConflict(t.Context(), c, Probe{Addr: addr4, Sender: senderMAC, Owner: ownerMAC, NextHop: gateway}, GuestCheck)
		if err != nil || !bytes.Equal(got, otherMAC) || c.sent != 3 {
			t.Errorf("got %q, %v after %d frames, want %q after 3", got, err, c.sent, otherMAC)
		}
	})
}

// TestQuickCheckWaitsLongerOnSlowNetwork has a next hop that takes 100 ms to reply, as on a busy node, and a holder that takes 160.
func TestQuickCheckWaitsLongerOnSlowNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConn(replies{3: arpReply(otherMAC, addr4)})
		time.AfterFunc(100*time.Millisecond, func() { c.rx <- arpReply(otherMAC, gateway) })
		time.AfterFunc(160*time.Millisecond, func() { c.rx <- arpReply(otherMAC, addr4) })
		got, err := DetectConflict(t.Context(), c, Probe{Addr: addr4, Sender: senderMAC, Owner: ownerMAC, NextHop: gateway}, QuickCheck)
		if err != nil || !bytes.Equal(got, otherMAC) {
			t.Errorf("got %q, %v, want %q", got, err, otherMAC)
		}
	})
}

// TestPolicies checks the result of each policy, the number of its frames, and its duration in virtual time.
func TestPolicies(t *testing.T) {
	const ms = time.Millisecond
	other, owner := arpReply(otherMAC, addr4), arpReply(ownerMAC, addr4)
	advertisement := ether.AdvertisementFrame(otherMAC, senderMAC, addr6, ether.LinkLocal(senderMAC))
	dad := ether.SolicitationFrame(otherMAC, netip.IPv6Unspecified(), addr6)
	for name, test := range map[string]struct {
		policy  Policy
		addr    netip.Addr
		replies replies
		want    net.HardwareAddr
		frames  int
		took    time.Duration
	}{
		"lease, free":                {NewLease4, addr4, nil, nil, 3, 450 * ms},
		"lease, in use":              {NewLease4, addr4, replies{2: other, 3: other, 4: other}, otherMAC, 4, 173 * ms},
		"lease, a leaf replies late": {NewLease4, addr4, replies{2: other, 3: other}, nil, 8, 872 * ms},
		"lease, only a leaf replies": {NewLease4, addr4, replies{1: other}, nil, 6, 721 * ms},
		"lease, reflected":           {NewLease4, addr4, replies{1: arpReply(senderMAC, addr4)}, nil, 3, 450 * ms},
		"IPv6 lease, free":           {NewLease6, addr6, nil, nil, 1, time.Second},
		"IPv6 lease, DAD":            {NewLease6, addr6, replies{1: dad}, otherMAC, 1, ms},
		"single round ignores DAD":   {SingleRound, addr6, replies{1: dad}, nil, 3, time.Second / 3 * 3},
		"single round, IPv6":         {SingleRound, addr6, replies{1: advertisement, 2: advertisement}, otherMAC, 2, 22 * ms},
		"IPv6, only a leaf replies":  {NewLease6, addr6, replies{1: advertisement}, nil, 6, 721 * ms},
		"quick, silence":             {QuickCheck, addr4, nil, nil, 6, 450 * ms},
		"quick, next hop replies":    {QuickCheck, addr4, replies{1: owner, 2: arpReply(otherMAC, gateway)}, nil, 2, 21 * ms},
		"quick, in use":              {QuickCheck, addr4, replies{1: other, 3: other}, otherMAC, 3, 22 * ms},
		"static, free":               {StaticAddress, addr4, nil, nil, 3, 450 * ms},
		"static, previous pod":       {StaticAddress, addr4, replies{1: other, 2: other}, nil, 5, 1472 * ms},
		"static, in use":             {StaticAddress, addr4, replies{1: other, 2: other, 3: other, 4: other, 5: other, 6: other}, otherMAC, 6, 2066 * ms},
		"static, owner":              {StaticAddress, addr4, replies{1: owner}, nil, 1, ms},
		"stored, free":               {StoredLease, addr4, nil, nil, 12, 1200 * ms},
		"stored, last round":         {StoredLease, addr4, replies{1: owner, 6: other, 7: other, 8: other, 9: other, 10: other, 11: other, 12: other}, otherMAC, 12, 428 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, start := newConn(test.replies), time.Now()
			got, err := DetectConflict(t.Context(), c, Probe{Addr: test.addr, Sender: senderMAC, Owner: ownerMAC, NextHop: gateway}, test.policy)
			if took := time.Since(start); err != nil || !bytes.Equal(got, test.want) || c.sent != test.frames || took != test.took {
				t.Errorf("%s: %q, %v after %d frames and %v, want %q after %d and %v", name, got, err, c.sent, took, test.want, test.frames, test.took)
			}
		})
	}
}

func TestSendErrors(t *testing.T) {
	for _, test := range []struct {
		policy     Policy
		send, want error
	}{
		{NewLease4, unix.ENOBUFS, nil},
		{NewLease4, unix.ENXIO, unix.ENXIO},
		{StoredLease, unix.ENOBUFS, unix.ENOBUFS},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, err := DetectConflict(t.Context(), &scriptedConn{sendErr: test.send}, Probe{Addr: addr4, Sender: senderMAC}, test.policy)
			if !errors.Is(err, test.want) {
				t.Errorf("%+v with %v: error %v, want %v", test.policy, test.send, err, test.want)
			}
		})
	}
}

func TestProbeInOrder(t *testing.T) {
	second := addr4.Next()
	hasFirst, hasSecond := arpReply(ownerMAC, addr4), arpReply(ownerMAC, second)
	for name, test := range map[string]struct {
		replies replies
		want    netip.Addr
		frames  int
	}{
		"silence":            {nil, netip.Addr{}, 6},
		"first address":      {replies{2: hasSecond, 3: hasFirst}, addr4, 4},
		"second address":     {replies{2: hasSecond, 4: hasSecond, 6: hasSecond}, second, 6},
		"last try is silent": {replies{2: hasSecond}, netip.Addr{}, 6},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newConn(test.replies)
			got, err := ProbeInOrder(t.Context(), c, senderMAC, []netip.Addr{addr4, second}, GuestAddress)
			if err != nil || got != test.want || c.sent != test.frames {
				t.Errorf("%s: %v, %v after %d frames, want %v after %d", name, got, err, c.sent, test.want, test.frames)
			}
		})
	}
}
