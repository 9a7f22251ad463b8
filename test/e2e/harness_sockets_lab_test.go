// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// socketHost is a network namespace with one of its addresses, at which tests use the kernel's TCP and UDP.
type socketHost struct {
	*world
	name, netnsPath string
	addr            netip.Addr
}

// tcpConnection has both ends of a connection without keep-alives, in the order in which they send.
type tcpConnection struct{ first, second net.Conn }

// socketsOf returns the host of a pod that attachAsMember has attached.
func (w *world) socketsOf(m *member) socketHost {
	return socketHost{w, "pod " + m.pod.Name, w.Lab.NetnsPath("sandbox-" + m.pod.Namespace + "-" + m.pod.Name), m.addr}
}

// outsideSockets returns the host of the physical network's router.
func (w *world) outsideSockets() socketHost {
	return socketHost{w, "outside host", w.Lab.PhysNetns(), w.Lab.Phys.Gateway}
}

// at returns the same host with another of its addresses.
func (h socketHost) at(addr netip.Addr) socketHost {
	h.addr = addr
	return h
}

func (h socketHost) inNetns(do func() error) error {
	return ns.WithNetNSPath(h.netnsPath, func(ns.NetNS) error { return do() })
}

// connect opens a connection on which the client sends first.
func (h socketHost) connect(server socketHost, port uint16) tcpConnection {
	h.t.Helper()
	var listener net.Listener
	listen := func() (err error) {
		listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(h.t.Context(), "tcp", netip.AddrPortFrom(server.addr, port).String())
		return err
	}
	// A process that a parallel test has just forked can still hold the previous listener on this port.
	poll.Eventually(h.t, func() error { return server.inNetns(listen) })
	defer listener.Close()
	client, err := h.dial(0, server, port, waitTimeout)
	h.must(err)
	h.t.Cleanup(func() { client.Close() })
	accepted, err := listener.Accept()
	h.must(err)
	h.t.Cleanup(func() { accepted.Close() })
	return tcpConnection{client, accepted}
}

func (h socketHost) dial(from uint16, server socketHost, to uint16, timeout time.Duration) (c net.Conn, err error) {
	sharePort := func(_, _ string, raw syscall.RawConn) error {
		var optionErr error
		err := raw.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) })
		return errors.Join(err, optionErr)
	}
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(h.addr, from)), Timeout: timeout, KeepAlive: -1, Control: sharePort}
	err = h.inNetns(func() (err error) {
		c, err = dialer.Dial("tcp", netip.AddrPortFrom(server.addr, to).String())
		return err
	})
	return c, err
}

// isSYNDropped reports whether a SYN gets no answer. Nothing may listen on the server's port. It gives up before the SYN
// is repeated, because the userspace datapath of Open vSwitch 3.1.0 aborts if that happens on a closed conntrack entry.
func (h socketHost) isSYNDropped(from uint16, server socketHost, to uint16) bool {
	h.t.Helper()
	_, err := h.dial(from, server, to, 700*time.Millisecond)
	if !os.IsTimeout(err) && !errors.Is(err, unix.ECONNREFUSED) {
		h.t.Fatalf("a connection to port %d of the %s has neither timed out nor been refused: %v", to, server.name, err)
	}
	return os.IsTimeout(err)
}

// sendSegment sends an empty segment that belongs to no connection.
func (h socketHost) sendSegment(from uint16, receiver socketHost, to uint16, flags byte) {
	h.t.Helper()
	const length, checksumAt = 20, 16
	segment := make([]byte, length)
	binary.BigEndian.PutUint16(segment, from)
	binary.BigEndian.PutUint16(segment[2:], to)
	segment[12] = length / 4 << 4
	segment[13] = flags
	pseudoHeader := slices.Concat(h.addr.AsSlice(), receiver.addr.AsSlice(), []byte{0, unix.IPPROTO_TCP, 0, length})
	binary.BigEndian.PutUint16(segment[checksumAt:], checksum(append(pseudoHeader, segment...)))
	h.must(h.inNetns(func() error {
		c, err := net.DialIP("ip:tcp", &net.IPAddr{IP: h.addr.AsSlice()}, &net.IPAddr{IP: receiver.addr.AsSlice()})
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write(segment)
		return err
	}))
}

// exchange sends several segments from the first end to the second, and then back, twice.
func (c tcpConnection) exchange(timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	if err := errors.Join(c.first.SetDeadline(deadline), c.second.SetDeadline(deadline)); err != nil {
		return err
	}
	data := make([]byte, 8000)
	from, to := c.first, c.second
	for range 4 {
		if _, err := from.Write(data); err != nil {
			return err
		}
		if _, err := io.ReadFull(to, data); err != nil {
			return err
		}
		from, to = to, from
	}
	return nil
}

// reversed returns the same connection, on which the other end sends first.
func (c tcpConnection) reversed() tcpConnection { return tcpConnection{c.second, c.first} }

// waitForStall waits until a connection carries no more data.
func (w *world) waitForStall(name string, c tcpConnection) {
	w.t.Helper()
	w.eventually(func() string {
		if c.exchange(time.Second) == nil {
			return name + " still carries data"
		}
		return ""
	})
}

// Policies allow TCP to guestPort of a guest and to peerPort of its peers, and never to closedPort or a higher one.
const guestPort, peerPort, closedPort = 7000, 7010, 7020

// waitForIsolation waits until a SYN to the server's closedPort is dropped, or until it isn't.
func (h socketHost) waitForIsolation(server socketHost, want bool) {
	h.t.Helper()
	h.eventually(func() string {
		if h.isSYNDropped(0, server, closedPort) != want {
			return fmt.Sprintf("the %s is isolated from the %s: %v", server.name, h.name, !want)
		}
		return ""
	})
}

// listenUDP opens a UDP socket.
func (h socketHost) listenUDP(port uint16) (c *net.UDPConn) {
	h.t.Helper()
	h.must(h.inNetns(func() (err error) {
		c, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.addr, port)))
		return err
	}))
	h.t.Cleanup(func() { c.Close() })
	return c
}

// waitForDatagram sends datagrams until one arrives, or until one doesn't.
func (w *world) waitForDatagram(name string, from, to *net.UDPConn, arrives bool) {
	w.t.Helper()
	w.eventually(func() string {
		_, err := from.WriteTo([]byte(name), to.LocalAddr())
		w.must(err)
		w.must(to.SetReadDeadline(time.Now().Add(time.Second)))
		_, err = to.Read(make([]byte, len(name)))
		if (err == nil) != arrives {
			return fmt.Sprintf("%s arrives: %v", name, !arrives)
		}
		return ""
	})
}
