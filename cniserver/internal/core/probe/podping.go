// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// PingFromPod sends up to echoTries requests, and waits echoWait for the answer to each.
const echoTries, echoWait = 3, 500 * time.Millisecond

// PingFromPod sends ICMP echo requests through a pod's kernel, and returns nil once one is answered.
func PingFromPod(ctx context.Context, a state.Attachment, from, to netip.Addr) error {
	var conn net.PacketConn
	err := ns.WithNetNSPath(a.Netns, func(ns.NetNS) (err error) {
		listen := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
			var bound error
			closed := raw.Control(func(fd uintptr) { bound = unix.BindToDevice(int(fd), a.IfName) })
			return errors.Join(closed, bound)
		}}
		conn, err = listen.ListenPacket(ctx, "ip4:icmp", from.String())
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	for try := range echoTries {
		if err := framebudget.WaitToProbe(a.WithFrameBudget(ctx), 1); err != nil {
			return err
		}
		if err := echoOnce(conn, to, try); !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	return rawlink.ErrNoAnswer
}

// echoOnce sends an ICMP echo request, and returns when it is answered (RFC 792).
func echoOnce(conn net.PacketConn, to netip.Addr, sequence int) error {
	request := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: os.Getpid() & 0xffff, Seq: sequence}}
	frame, err := request.Marshal(nil)
	if err == nil {
		err = conn.SetDeadline(time.Now().Add(echoWait))
	}
	if err == nil {
		_, err = conn.WriteTo(frame, &net.IPAddr{IP: to.AsSlice()})
	}
	buffer := make([]byte, 1500)
	for err == nil {
		var n int
		var from net.Addr
		n, from, err = conn.ReadFrom(buffer)
		if err != nil || from.String() != to.String() {
			continue
		}
		reply, malformed := icmp.ParseMessage(1, buffer[:n]) // 1 is ICMP for IPv4
		if malformed != nil || reply.Type != ipv4.ICMPTypeEchoReply {
			continue
		}
		if e, ok := reply.Body.(*icmp.Echo); ok && e.ID == os.Getpid()&0xffff {
			return nil
		}
	}
	return err
}
