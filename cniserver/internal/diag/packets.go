// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

const (
	// informTimeout is how long DHCP servers have to answer a DHCPINFORM.
	informTimeout = 3 * time.Second
	// pingNextHop sends up to echoTries requests, and waits echoWait for the answer to each.
	echoTries, echoWait = 3, 500 * time.Millisecond
)

// sendInform sends a DHCPINFORM from the pod's interface, and returns the servers that answer.
func sendInform(ctx context.Context, a state.Attachment, lease dhcp.Lease) *trace.Reply {
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), informTimeout)
	defer cancel()
	servers, err := dhcp.Inform(ctx, a.Netns, a.IfName, lease)
	if err == nil && len(servers) == 0 {
		err = errors.New("no DHCP server answers")
	}
	return &trace.Reply{From: servers, Error: errorText(err)}
}

// pingNextHop sends ICMP echo requests through the pod's kernel, from the leased address to the next hop.
func pingNextHop(ctx context.Context, a state.Attachment, lease dhcp.Lease, hop netip.Addr) *trace.Reply {
	var conn net.PacketConn
	err := ns.WithNetNSPath(a.Netns, func(ns.NetNS) (err error) {
		listen := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
			var bound error
			closed := raw.Control(func(fd uintptr) { bound = unix.BindToDevice(int(fd), a.IfName) })
			return errors.Join(closed, bound)
		}}
		conn, err = listen.ListenPacket(ctx, "ip4:icmp", lease.Addr.Addr().String())
		return err
	})
	if err != nil {
		return &trace.Reply{Error: err.Error()}
	}
	defer conn.Close()
	for try := range echoTries {
		if err := framebudget.Wait(a.WithFrameBudget(ctx)); err != nil {
			return &trace.Reply{Error: err.Error()}
		}
		err = echoOnce(conn, hop, try)
		switch {
		case err == nil:
			return &trace.Reply{From: []netip.Addr{hop}}
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return &trace.Reply{Error: err.Error()}
		}
	}
	return &trace.Reply{Error: "no answer"}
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
