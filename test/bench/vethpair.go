// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// framesPerTurn makes a turn so short that the machine's speed is the same in the next one.
const framesPerTurn = 200

// vethPair joins a pod to its node.
type vethPair struct{ podEnd, nodeEnd vethEnd }

// vethEnd is an interface in the network namespace at a path.
type vethEnd struct{ netns, ifname string }

// addBarePair joins a new network namespace to the first node, without the product.
func addBarePair(ctx context.Context, l *lab.Lab) (vethPair, error) {
	const name = "bare"
	netns, err := l.AddNetns(name)
	if err != nil {
		return vethPair{}, err
	}
	node := l.Nodes[0]
	return vethPair{vethEnd{netns, name}, vethEnd{node.Netns(), name}}, errors.Join(
		quiet(node.Command(ctx, "ip", "link", "add", name, "up", "type", "veth", "peer", "name", name, "netns", netns)),
		quiet(l.InNetns(ctx, name, "ip", "link", "set", name, "up")),
	)
}

// frameCost is the processor time for a frame in one turn, and in the yardstick's turn after it.
type frameCost struct{ got, yardstick time.Duration }

func (c frameCost) ratio() float64 { return times.Ratio(c.got, c.yardstick) }

func (c frameCost) row(figure, yardstick string) row {
	return row{
		figure:    figure,
		got:       fmt.Sprintf("%d ns", c.got.Nanoseconds()),
		yardstick: fmt.Sprintf("%s %d ns", yardstick, c.yardstick.Nanoseconds()),
		ratio:     c.ratio(),
	}
}

func compareRatios(a, b frameCost) int { return cmp.Compare(a.ratio(), b.ratio()) }

// route is a frame, and the pair over which it is sent.
type route struct {
	vethPair
	frame []byte
	// vlan is the tag that the frame has at the pod's end, or 0.
	vlan uint16
}

func (r route) sentFrame() []byte {
	if r.vlan == 0 {
		return r.frame
	}
	tag := binary.BigEndian.AppendUint32(nil, unix.ETH_P_8021Q<<16|uint32(r.vlan))
	return slices.Concat(r.frame[:12], tag, r.frame[12:])
}

// costBeside sends on two routes by turns, and returns the cost with the median ratio. The sending thread also
// does the kernel's work at the node's end.
func (r route) costBeside(yardstick route, turns int) (median frameCost, err error) {
	var senders [2]int
	for i, each := range []route{r, yardstick} {
		if senders[i], err = each.podEnd.openSender(); err != nil {
			return median, err
		}
		defer unix.Close(senders[i])
		if err := each.checkArrival(senders[i]); err != nil {
			return median, err
		}
	}
	costs := make([]frameCost, turns)
	for i := range costs {
		if costs[i].got, err = sendTurn(senders[0], r.sentFrame()); err != nil {
			return median, err
		}
		if costs[i].yardstick, err = sendTurn(senders[1], yardstick.sentFrame()); err != nil {
			return median, err
		}
	}
	slices.SortFunc(costs, compareRatios)
	return costs[turns/2], nil
}

// checkArrival returns an error unless a turn's frames pass the node's end. A socket for one protocol gets them only after
// the rules there. It isn't open in the measured turns, since it would add to the yardstick.
func (r route) checkArrival(sender int) error {
	frame := r.frame
	receiver, err := r.nodeEnd.listen(ether.Type(frame))
	if err != nil {
		return err
	}
	defer receiver.Close()
	if err := receiver.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	for sent := range framesPerTurn {
		if _, err := unix.Write(sender, r.sentFrame()); err != nil {
			return fmt.Errorf("send on %s: %w", r.podEnd.ifname, err)
		}
		for received := make([]byte, len(frame)); !bytes.Equal(received, frame); {
			if _, _, err := receiver.ReadFrom(received); err != nil {
				return fmt.Errorf("only %d frames have arrived at %s: %w", sent, r.nodeEnd.ifname, err)
			}
		}
	}
	return nil
}

// listen opens a packet socket.
func (e vethEnd) listen(etherType uint16) (conn *packet.Conn, err error) {
	err = ns.WithNetNSPath(e.netns, func(ns.NetNS) error {
		device, err := net.InterfaceByName(e.ifname)
		if err != nil {
			return err
		}
		conn, err = packet.Listen(device, packet.Raw, int(etherType), nil)
		return err
	})
	return conn, err
}

// openSender opens a packet socket that Go's runtime doesn't poll. Otherwise each frame could wake another thread, which
// costs more than the frame.
func (e vethEnd) openSender() (fd int, err error) {
	conn, err := e.listen(0)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Control(func(polled uintptr) { fd, err = unix.FcntlInt(polled, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(closed, err)
}

// sendTurn sends a frame framesPerTurn times, and returns the mean processor time of one.
func sendTurn(sender int, frame []byte) (time.Duration, error) {
	took, err := threadTime(framesPerTurn, func() error {
		_, err := unix.Write(sender, frame)
		return err
	})
	return took / framesPerTurn, err
}
