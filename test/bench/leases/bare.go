// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	// headers is the length of the IPv4 and UDP headers before a message.
	headers = 28
	// resendTime is how long to wait for an answer before a message is sent again.
	resendTime = time.Second
)

// bareLease is a DHCP client that only sends two messages and receives two. It keeps no record,
// doesn't check what it receives, and is slow to retransmit. It closes the socket in the background,
// since the kernel takes longer for that than for the messages.
func bareLease(ctx context.Context, p *pod) (net.IP, error) {
	var conn *packet.Conn
	err := ns.WithNetNSPath(p.netns, func(ns.NetNS) error {
		filter, err := bpf.Assemble(toClientPort())
		if err != nil {
			return err
		}
		conn, err = packet.Listen(&net.Interface{Index: p.link.Attrs().Index}, packet.Datagram, unix.ETH_P_IP, &packet.Config{Filter: filter})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("socket of pod %s: %w", p.name, err)
	}
	defer func() { go conn.Close() }()
	id := dhcpv4.WithOption(dhcpv4.OptClientIdentifier([]byte("\x00" + p.name)))
	discover, err := dhcpv4.NewDiscovery(p.hw, id)
	if err != nil {
		return nil, err
	}
	offer, err := exchange(ctx, conn, discover, dhcpv4.MessageTypeOffer)
	if err != nil {
		return nil, fmt.Errorf("offer for pod %s: %w", p.name, err)
	}
	request, err := dhcpv4.NewRequestFromOffer(offer, id)
	if err != nil {
		return nil, err
	}
	ack, err := exchange(ctx, conn, request, dhcpv4.MessageTypeAck)
	if err != nil {
		return nil, fmt.Errorf("acknowledgement for pod %s: %w", p.name, err)
	}
	return ack.YourIPAddr, nil
}

// exchange sends a message repeatedly until the answer arrives.
func exchange(ctx context.Context, conn *packet.Conn, m *dhcpv4.DHCPv4, want dhcpv4.MessageType) (*dhcpv4.DHCPv4, error) {
	datagram, buf := broadcast(m.ToBytes()), make([]byte, 1500)
	to := &packet.Addr{HardwareAddr: net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}
	for ctx.Err() == nil {
		if _, err := conn.WriteTo(datagram, to); err != nil {
			return nil, err
		}
		if err := conn.SetReadDeadline(time.Now().Add(resendTime)); err != nil {
			return nil, err
		}
		for {
			n, _, err := conn.ReadFrom(buf)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return nil, err
			}
			answer, err := dhcpv4.FromBytes(buf[min(n, headers):n])
			if err == nil && answer.TransactionID == m.TransactionID && answer.MessageType() == want {
				return answer, nil
			}
		}
	}
	return nil, context.Cause(ctx)
}

// broadcast returns the IPv4 packet in which a client without an address sends a message.
func broadcast(message []byte) []byte {
	d := make([]byte, headers, headers+len(message))
	d = append(d, message...)
	d[0] = 0x45
	d[2], d[3] = byte(len(d)>>8), byte(len(d))
	d[8], d[9] = 64, unix.IPPROTO_UDP
	copy(d[16:20], net.IPv4bcast.To4())
	var sum uint32
	for i := 0; i < 20; i += 2 {
		sum += uint32(d[i])<<8 | uint32(d[i+1])
	}
	sum = sum>>16 + sum&0xffff
	sum = sum>>16 + sum&0xffff
	d[10], d[11] = byte(^sum>>8), byte(^sum)
	d[21], d[23] = dhcpv4.ClientPort, dhcpv4.ServerPort
	d[24], d[25] = byte((len(message)+8)>>8), byte(len(message)+8)
	return d
}

// toClientPort returns a filter that only accepts UDP datagrams, without IPv4 options, to a DHCP client.
func toClientPort() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 0, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 0x45, SkipTrue: 5},
		bpf.LoadAbsolute{Off: 9, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_UDP, SkipTrue: 3},
		bpf.LoadAbsolute{Off: 22, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: dhcpv4.ClientPort, SkipTrue: 1},
		bpf.RetConstant{Val: 0xffff},
		bpf.RetConstant{Val: 0},
	}
}
