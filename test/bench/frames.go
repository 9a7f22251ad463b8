// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// The default frame budget of a node, as docs/reference/network-traffic.md states it.
const (
	framesOfPodStart  = 4 // DISCOVER, a probe, REQUEST and one ARP request, without the announcement
	retransmitBurst   = 3
	retransmitsPerSec = 4
)

// frameCount is what a node has sent to the physical network in some time.
type frameCount struct {
	dhcp, arp int
	during    time.Duration
}

// spare returns how many more frames the budget allows for the starts of so many pods. It is negative if the node
// has exceeded the budget.
func (f frameCount) spare(pods int) int {
	return pods*framesOfPodStart + retransmitBurst + int(f.during.Seconds()*retransmitsPerSec) - f.dhcp - f.arp
}

// add counts a frame if it is a DHCP client's message or an ARP request. It leaves out ARP announcements, because
// the node daemon's look like those that ovn-controller sends.
func (f *frameCount) add(frame []byte) {
	const arpLen, arpRequest = 42, 1
	d, isDatagram := dhcp.ParseDatagram(frame)
	isARP := len(frame) >= arpLen && binary.BigEndian.Uint16(frame[12:]) == unix.ETH_P_ARP
	switch {
	case isDatagram && d.To == 67:
		f.dhcp++
	case isARP && binary.BigEndian.Uint16(frame[20:]) == arpRequest && !bytes.Equal(frame[28:32], frame[38:42]):
		f.arp++
	}
}

// frameRow returns the row of the burst that came closest to the frame budget, or exceeded it most.
func frameRow(bursts []frameCount, pods int) row {
	worst := slices.MinFunc(bursts, func(a, b frameCount) int { return cmp.Compare(a.spare(pods), b.spare(pods)) })
	return row{
		figure:    "frames to the physical network, in the worst burst",
		got:       fmt.Sprintf("%d DHCP and %d ARP", worst.dhcp, worst.arp),
		yardstick: fmt.Sprintf("the frame budget %d", worst.dhcp+worst.arp+worst.spare(pods)),
		goal:      judged("within the budget", worst.spare(pods) >= 0),
	}
}

// countFrames counts what reaches the physical network from the node while do runs. The frames wait in the
// socket until then, so that counting takes no time from do.
func (c *containers) countFrames(do func() error) (count frameCount, err error) {
	conn, err := c.listenToNode()
	if err != nil {
		return count, err
	}
	defer conn.Close()
	began := time.Now()
	if err := do(); err != nil {
		return count, err
	}
	count.during = time.Since(began)
	stats, err := conn.Stats()
	if err != nil {
		return count, err
	}
	if stats.Drops > 0 {
		return count, fmt.Errorf("count the node's frames: the socket has dropped %d", stats.Drops)
	}
	frame := make([]byte, 2048)
	for range stats.Packets {
		n, _, err := conn.ReadFrom(frame)
		if err != nil {
			return count, fmt.Errorf("count the node's frames: %w", err)
		}
		count.add(frame[:n])
	}
	return count, nil
}

// listenToNode opens a socket for the frames that arrive on the node's port of the physical network.
func (c *containers) listenToNode() (conn *packet.Conn, err error) {
	const buffer = 64 << 20
	conn, err = vethEnd{c.Lab.PhysNetns(), c.Lab.Nodes[c.node].Name}.listen(unix.ETH_P_ALL)
	if err != nil {
		return nil, err
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	closed := raw.Control(func(fd uintptr) {
		err = errors.Join(
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, buffer),
			unix.SetsockoptInt(int(fd), unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	})
	if err := errors.Join(closed, os.NewSyscallError("setsockopt", err)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}
