// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
)

// probeInterval is the time between two probes. ping(8) can't keep it: it spins, and slows down while replies are missing.
const probeInterval = time.Millisecond

// startProbes sends ICMP echo requests from a network namespace. stop ends them, and returns the longest time without a reply.
func startProbes(ctx context.Context, netnsPath string, to netip.Addr) (stop func() time.Duration, err error) {
	var conn *net.IPConn
	err = ns.WithNetNSPath(netnsPath, func(ns.NetNS) (err error) {
		conn, err = net.DialIP("ip4:icmp", nil, &net.IPAddr{IP: to.AsSlice()})
		return err
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	go sendProbes(ctx, conn)
	gap := make(chan time.Duration, 1)
	go func() { gap <- longestSilence(conn) }()
	return func() time.Duration {
		cancel()
		return <-gap
	}, nil
}

// sendProbes sends echo requests without data until ctx ends, and then closes conn.
func sendProbes(ctx context.Context, conn *net.IPConn) {
	defer conn.Close()
	request := []byte{8, 0, 0xf7, 0xfe, 0, 0, 0, 1} // type, code, checksum, identifier and sequence number
	for ticks := time.Tick(probeInterval); ctx.Err() == nil; <-ticks {
		_, _ = conn.Write(request) // a probe that can't be sent gets no reply, which is what is measured
	}
}

// longestSilence returns the longest time without an echo reply, when conn is closed.
func longestSilence(conn *net.IPConn) (longest time.Duration) {
	const echoReply = 0
	packet := make([]byte, 128)
	for last := time.Now(); ; {
		n, _, err := conn.ReadFromIP(packet)
		longest = max(longest, time.Since(last))
		if errors.Is(err, net.ErrClosed) {
			return longest
		}
		if n > 0 && packet[0] == echoReply {
			last = time.Now()
		}
	}
}
