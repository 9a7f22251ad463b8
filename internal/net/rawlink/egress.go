// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rawlink

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// ErrFrameLeft is the cause with which the context of an EgressWatch ends when the frame has left the node.
var ErrFrameLeft = errors.New("frame has left")

// EgressWatch detects that a device in this process's network namespace, such as the node's uplink, transmits a frame
// that was sent on a Link. That proves that the virtual switch has forwarded it. Devices that bypass the kernel are not seen.
type EgressWatch struct {
	ctx  context.Context
	stop func()
}

// WatchEgress starts to watch for a frame that is about to be sent on c. It returns nil if c is not a *Link, or if
// the socket for the watch can't be opened.
func WatchEgress(ctx context.Context, c Conn, frame []byte) *EgressWatch {
	link, ok := c.(*Link)
	if !ok {
		return nil
	}
	ctx, end := context.WithCancelCause(ctx)
	if err := link.device.NotifyEgress(ctx, egressFilter(frame, link.indexInOwnNetns()), func() { end(ErrFrameLeft) }); err != nil {
		end(err)
		return nil
	}
	return &EgressWatch{ctx: ctx, stop: func() { end(nil) }}
}

// NotifyEgress calls left in the background if any device of the node has a frame that passes a filter, before ctx ends.
func (kernelDevice) NotifyEgress(ctx context.Context, filter []bpf.Instruction, left func()) error {
	program, err := bpf.Assemble(filter)
	if err != nil {
		return err
	}
	allDevices := &net.Interface{}
	socket, err := packet.Listen(allDevices, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: program})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() }) // in the background: see Link.Close
	go func() {
		if _, _, err := socket.ReadFrom(make([]byte, 1)); err == nil {
			left()
		}
	}()
	return nil
}

// Context returns a context that ends with its parent, with Stop, or with the cause ErrFrameLeft.
func (w *EgressWatch) Context() context.Context { return w.ctx }

// Stop ends the watch.
func (w *EgressWatch) Stop() { w.stop() }

// HasLeft reports whether the frame has left the node.
func (w *EgressWatch) HasLeft() bool { return errors.Is(context.Cause(w.ctx), ErrFrameLeft) }

// SendAndWatch is SendOnce for a frame that nothing answers. It reports whether the frame was seen to leave within wait.
func SendAndWatch(ctx context.Context, c Conn, frame []byte, wait time.Duration) (left bool, err error) {
	watch := WatchEgress(ctx, c, frame)
	if watch == nil {
		return false, SendOnce(ctx, c, frame)
	}
	defer watch.Stop()
	if err := SendOnce(ctx, c, frame); err != nil {
		return false, err
	}
	_ = backoff.Sleep(watch.Context(), wait) // it ends early if the frame leaves
	return watch.HasLeft(), ctx.Err()
}

// indexInOwnNetns returns the interface's index in this process's network namespace, or 0 if it is in another one.
func (l *Link) indexInOwnNetns() int {
	if l.inode != "" {
		return 0
	}
	return l.index
}

// egressFilter passes outgoing copies of a frame, except on the device with the index skip. It compares the source
// MAC address and two 32-bit words of the payload. In ARP these are the sender and target addresses. In DHCP they
// include the UDP checksum, and in IPv6 they are parts of the source and destination addresses.
func egressFilter(frame []byte, skip int) []bpf.Instruction {
	var filter []bpf.Instruction
	require := func(load bpf.Instruction, cond bpf.JumpTest, value uint32) {
		filter = append(filter, load, bpf.JumpIf{Cond: cond, Val: value, SkipTrue: 1}, bpf.RetConstant{})
	}
	require(bpf.LoadAbsolute{Off: 8, Size: 4}, bpf.JumpEqual, binary.BigEndian.Uint32(frame[8:]))
	require(bpf.LoadAbsolute{Off: 6, Size: 2}, bpf.JumpEqual, uint32(binary.BigEndian.Uint16(frame[6:])))
	require(bpf.LoadExtension{Num: bpf.ExtType}, bpf.JumpEqual, unix.PACKET_OUTGOING)
	require(bpf.LoadExtension{Num: bpf.ExtInterfaceIndex}, bpf.JumpNotEqual, uint32(skip))
	filter = append(filter,
		bpf.LoadConstant{Dst: bpf.RegX, Val: 0},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_8021Q, SkipTrue: 1},
		bpf.LoadConstant{Dst: bpf.RegX, Val: ether.VLANTagLen},
	)
	for _, offset := range []uint32{ether.HeaderLen + 14, ether.HeaderLen + 24} {
		require(bpf.LoadIndirect{Off: offset, Size: 4}, bpf.JumpEqual, binary.BigEndian.Uint32(frame[offset:]))
	}
	return append(filter, bpf.RetConstant{Val: 1})
}
