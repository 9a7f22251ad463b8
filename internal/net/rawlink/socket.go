// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rawlink

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Socket is a packet socket that is bound to one interface. It is a KernelSocket, except on a simulated network.
type Socket interface {
	// Read and Write transfer one frame each.
	io.ReadWriteCloser
	// ReadFrame is like Read, and also reports whether the interface has sent the frame.
	ReadFrame(buf []byte) (n int, isOutgoing bool, err error)
	SetReadDeadline(time.Time) error
	SetFilter([]bpf.Instruction) error
}

// KernelSocket is a packet socket of Linux: see packet(7).
type KernelSocket struct {
	*os.File
	raw syscall.RawConn
	// control receives the VLAN tags. It is nil until KeepVLANTags is called.
	control []byte
}

// Listen opens a socket on an interface of this process's network namespace. It receives the frames of both directions.
func Listen(ifname string, receiveBuffer int, filter []bpf.Instruction) (*KernelSocket, error) {
	fd, err := ether.OpenPacketSocket(ifname, receiveBuffer, filter)
	if err != nil {
		return nil, err
	}
	return newKernelSocket(fd, ifname)
}

// newKernelSocket takes over a file descriptor, and closes it if that fails.
func newKernelSocket(fd int, ifname string) (*KernelSocket, error) {
	file := os.NewFile(uintptr(fd), "packet socket on "+ifname)
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &KernelSocket{File: file, raw: raw}, nil
}

// withFD calls do with the file descriptor, unless the socket is closed.
func (s *KernelSocket) withFD(do func(fd int) error) (err error) {
	closed := s.raw.Control(func(fd uintptr) { err = do(int(fd)) })
	return cmp.Or(closed, err)
}

// SetFilter replaces the socket's filter.
func (s *KernelSocket) SetFilter(filter []bpf.Instruction) error {
	return s.withFD(func(fd int) error { return ether.AttachFilter(fd, filter) })
}

// SetOption sets an integer option: see setsockopt(2).
func (s *KernelSocket) SetOption(level, option, value int) error {
	return s.withFD(func(fd int) error { return unix.SetsockoptInt(fd, level, option, value) })
}

// KeepVLANTags makes ReadFrame put back the tag that the kernel takes out of a frame. Only one goroutine may then read.
func (s *KernelSocket) KeepVLANTags() error {
	s.control = make([]byte, unix.CmsgSpace(binary.Size(unix.TpacketAuxdata{})))
	return s.SetOption(unix.SOL_PACKET, unix.PACKET_AUXDATA, 1)
}

// ReadFrame waits for a frame, and reports whether the interface has sent it.
func (s *KernelSocket) ReadFrame(buf []byte) (n int, isOutgoing bool, err error) {
	var controlLength int
	var from unix.Sockaddr
	ended := s.raw.Read(func(fd uintptr) bool {
		n, controlLength, _, from, err = unix.Recvmsg(int(fd), buf, s.control, 0)
		return !errors.Is(err, unix.EAGAIN)
	})
	if err := cmp.Or(ended, err); err != nil {
		return 0, false, err
	}
	if controlLength > 0 && n >= ether.HeaderLen {
		n = copy(buf, ether.WithVLANTag(buf[:n], strippedTag(s.control[:controlLength])))
	}
	link, ok := from.(*unix.SockaddrLinklayer)
	return n, ok && link.Pkttype == unix.PACKET_OUTGOING, nil
}

// strippedTag returns the VLAN that a control message of PACKET_AUXDATA names, or 0.
func strippedTag(control []byte) int {
	var aux unix.TpacketAuxdata
	data := control[min(len(control), unix.CmsgLen(0)):]
	if _, err := binary.Decode(data, binary.NativeEndian, &aux); err != nil || aux.Status&unix.TP_STATUS_VLAN_VALID == 0 {
		return 0
	}
	return int(aux.Vlan_tci & ether.VLANIDMask)
}

// IsInterfaceGone reports whether the socket's interface was removed, or moved to another network namespace. The kernel then
// unbinds the socket for good.
func (s *KernelSocket) IsInterfaceGone() bool {
	var name unix.Sockaddr
	err := s.withFD(func(fd int) (err error) {
		name, err = unix.Getsockname(fd)
		return err
	})
	link, ok := name.(*unix.SockaddrLinklayer)
	return err == nil && ok && link.Ifindex <= 0
}

// LostFrames returns how many frames were lost to a full buffer since the last call.
func (s *KernelSocket) LostFrames() uint64 {
	var stats *unix.TpacketStats
	err := s.withFD(func(fd int) (err error) {
		stats, err = unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
		return err
	})
	if err != nil {
		return 0
	}
	return uint64(stats.Drops)
}
