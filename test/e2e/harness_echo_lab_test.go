//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// echoHost is one address of a host, on which it answers TCP, UDP and SCTP for the echoPorts.
type echoHost struct {
	socketHost
	pod string
	// tries gives each connection its own source port, so that none finds an earlier one's conntrack entry.
	tries atomic.Uint32
}

func echoPorts() []int { return []int{80, 81, 82} }

const (
	echoTimeout = 2 * time.Second
	// These are types of SCTP chunks.
	sctpInit    = 1
	sctpInitAck = 2
)

func startEchoHost(sockets socketHost, pod string) *echoHost {
	h := &echoHost{socketHost: sockets, pod: pod}
	h.must(h.inNetns(func() error {
		for _, port := range echoPorts() {
			address := netip.AddrPortFrom(h.addr, uint16(port)).String()
			listener, err := net.Listen("tcp", address) // The kernel completes handshakes without an Accept.
			if err != nil {
				return err
			}
			h.t.Cleanup(func() { listener.Close() })
			if err := h.serve("udp", address, slices.Clone); err != nil {
				return err
			}
		}
		// Not every kernel has SCTP, so raw sockets exchange the first two packets of an association.
		return h.serve(rawNetwork(unix.IPPROTO_SCTP), h.addr.String(), answerSCTP)
	}))
	return h
}

func rawNetwork(protocol int) string { return fmt.Sprint("ip:", protocol) }

// serve sends the answers to packets until the test ends. An answer may be nil.
func (h *echoHost) serve(network, address string, answer func([]byte) []byte) error {
	conn, err := net.ListenPacket(network, address)
	if err != nil {
		return err
	}
	h.t.Cleanup(func() { conn.Close() })
	go func() {
		buffer := make([]byte, 2048)
		for {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			if reply := answer(buffer[:n]); reply != nil {
				_, _ = conn.WriteTo(reply, from) // The client notices a lost reply.
			}
		}
	}()
	return nil
}

// sctpPacket returns an INIT or INIT ACK without parameters (RFC 9260, 3.3.2). Both ends choose the tag 1.
func sctpPacket(from, to uint16, chunk byte) []byte {
	packet := make([]byte, 12)
	binary.BigEndian.PutUint16(packet, from)
	binary.BigEndian.PutUint16(packet[2:], to)
	if chunk == sctpInitAck {
		binary.BigEndian.PutUint32(packet[4:], 1)
	}
	packet = append(packet, chunk, 0, 0, 20, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1)
	binary.LittleEndian.PutUint32(packet[8:], crc32.Checksum(packet, crc32.MakeTable(crc32.Castagnoli)))
	return packet
}

func answerSCTP(request []byte) []byte {
	if len(request) <= 12 || request[12] != sctpInit {
		return nil
	}
	return sctpPacket(binary.BigEndian.Uint16(request[2:]), binary.BigEndian.Uint16(request), sctpInitAck)
}

// isNeighborOf reports whether two addresses belong to different hosts in one of the lab's subnets.
func (h *echoHost) isNeighborOf(other *echoHost) bool {
	return h.pod != other.pod && netip.PrefixFrom(h.addr, h.addr.BitLen()-8).Contains(other.addr)
}

// try opens a connection, and says whether a reply has come.
func (h *echoHost) try(server *echoHost, service policyquery.Service) (connrules.Access, error) {
	err := h.open(uint16(10000+h.tries.Add(1)), server, service)
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return connrules.AccessDenied, nil
	}
	return connrules.AccessAllowed, err
}

func (h *echoHost) open(from uint16, server *echoHost, service policyquery.Service) error {
	to := uint16(service.Port)
	rawServer := &net.IPAddr{IP: server.addr.AsSlice()}
	token := fmt.Append(nil, h.addr, from)
	switch service.Protocol {
	case corev1.ProtocolTCP:
		conn, err := h.dial(from, server.socketHost, to, echoTimeout)
		if err != nil {
			return err
		}
		return conn.Close()
	case corev1.ProtocolUDP:
		return h.request("udp", netip.AddrPortFrom(h.addr, from).String(), net.UDPAddrFromAddrPort(netip.AddrPortFrom(server.addr, to)), token, token)
	case corev1.ProtocolSCTP:
		request := sctpPacket(from, to, sctpInit)
		return h.request(rawNetwork(unix.IPPROTO_SCTP), h.addr.String(), rawServer, request, answerSCTP(request))
	}
	ping := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: int(from), Data: token}}
	if h.addr.Is6() {
		ping.Type = ipv6.ICMPTypeEchoRequest
	}
	request, err := ping.Marshal(nil)
	if err != nil {
		return err
	}
	return h.request(rawNetwork(ping.Type.Protocol()), h.addr.String(), rawServer, request, token)
}

// request sends a packet, and waits for one that ends with reply.
func (h *echoHost) request(network, local string, server net.Addr, request, reply []byte) error {
	var conn net.PacketConn
	err := h.inNetns(func() (err error) {
		conn, err = net.ListenPacket(network, local)
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.WriteTo(request, server); err != nil {
		return err
	}
	if err := conn.SetReadDeadline(time.Now().Add(echoTimeout)); err != nil {
		return err
	}
	buffer := make([]byte, 2048)
	for {
		n, _, err := conn.ReadFrom(buffer)
		if err != nil || bytes.HasSuffix(buffer[:n], reply) {
			return err
		}
	}
}
