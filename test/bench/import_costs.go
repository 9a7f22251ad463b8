// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// nodeCost is what a step of the import has cost a node.
type nodeCost struct {
	took, cpu time.Duration
	// probes counts the ARP requests that are from no guest's address.
	probes int
}

// timeRow compares the step's time with the time that its probes need at a rate.
func (c nodeCost) timeRow(figure string, perSecond int) row {
	needed := time.Duration(c.probes) * time.Second / time.Duration(perSecond)
	return row{
		figure: figure,
		// With only a unit after the number, a comparison of two builds would correct it for the machine's speed.
		got:       fmt.Sprintf("%.1f s for %d probes", c.took.Seconds(), c.probes),
		yardstick: fmt.Sprintf("at %d a second %.1f s", perSecond, needed.Seconds()),
		ratio:     times.Ratio(c.took, needed),
	}.atMost(importGoal)
}

func (c nodeCost) cpuRow(figure string) row {
	return row{figure: figure, got: fmt.Sprintf("%.2f s", c.cpu.Seconds())}
}

// costOf measures a step.
func (n *importingNode) costOf(step func() error) (cost nodeCost, err error) {
	conn, err := n.listenToNode()
	if err != nil {
		return cost, err
	}
	defer conn.Close()
	before, err := n.daemonCPU()
	if err != nil {
		return cost, err
	}
	began := time.Now()
	if err := step(); err != nil {
		return cost, err
	}
	cost.took = time.Since(began)
	after, err := n.daemonCPU()
	if err != nil {
		return cost, err
	}
	cost.cpu = after - before
	stats, err := conn.Stats()
	if err != nil {
		return cost, err
	}
	if stats.Drops > 0 {
		return cost, fmt.Errorf("count the node's frames: the socket has dropped %d", stats.Drops)
	}
	frame := make([]byte, ether.HeaderLen+ether.ARPLen)
	for range stats.Packets {
		length, _, err := conn.ReadFrom(frame)
		if err != nil {
			return cost, fmt.Errorf("count the node's frames: %w", err)
		}
		p, isARP := ether.ParseARP(frame[:length])
		if isARP && !p.IsReply && !p.Sender.IsGlobalUnicast() {
			cost.probes++
		}
	}
	return cost, nil
}

// daemonCPU returns the processor time that the node daemon has used so far.
func (n *importingNode) daemonCPU() (time.Duration, error) { return exactCPU(n.NodePID(n.node)) }

// pingDuring pings the guests in turn from the physical network while a step runs, each about once a second.
func (n *importingNode) pingDuring(ctx context.Context, step func() error) (result lab.PingResult, err error) {
	var conn *icmp.PacketConn
	err = ns.WithNetNSPath(n.Lab.PhysNetns(), func(ns.NetNS) (err error) {
		conn, err = icmp.ListenPacket("ip4:icmp", "0.0.0.0")
		return err
	})
	if err != nil {
		return result, err
	}
	defer conn.Close()
	ctx, stop := context.WithCancel(ctx)
	var pinging errgroup.Group
	pinging.Go(func() error {
		for turn := time.Tick(time.Second / time.Duration(len(n.vms))); ctx.Err() == nil; <-turn {
			isAnswered, err := ping(conn, n.vms[result.Sent%len(n.vms)].addr.Addr(), int(uint16(result.Sent)))
			if err != nil {
				return err
			}
			result.Sent++
			if !isAnswered {
				result.Lost++
			}
		}
		return nil
	})
	err = step()
	stop()
	err = errors.Join(err, pinging.Wait())
	return result, err
}

// ping sends an echo request, and reports whether its reply comes within two seconds.
func ping(conn *icmp.PacketConn, to netip.Addr, seq int) (isAnswered bool, err error) {
	request, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: 1, Seq: seq}}).Marshal(nil)
	if err != nil {
		return false, err
	}
	if _, err := conn.WriteTo(request, &net.IPAddr{IP: to.AsSlice()}); err != nil {
		return false, err
	}
	for began := time.Now(); time.Since(began) < 2*time.Second; {
		reply, err := readEchoReply(conn)
		if err != nil {
			return false, err
		}
		if reply != nil && reply.Seq == seq {
			return true, nil
		}
	}
	return false, nil
}
