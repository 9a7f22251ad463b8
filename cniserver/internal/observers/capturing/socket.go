// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	// snapLen holds a frame of 64 KiB, as segmentation offload makes them.
	snapLen = 65 << 10
	// receiveBuffer is doubled by the kernel, and then holds a few thousand frames.
	receiveBuffer = 2 << 20
)

// socket is a packet socket for all devices of the network namespace.
type socket struct {
	file          *os.File
	raw           syscall.RawConn
	data, control []byte
}

// packet is a frame with what the kernel says about it.
type packet struct {
	time       time.Time
	index      int
	isOutgoing bool
	// data is valid until the next read. length is that of the whole frame.
	data   []byte
	length int
}

// openSocket returns a socket that receives nothing until it gets a filter.
func openSocket() (*socket, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	s := &socket{file: os.NewFile(uintptr(fd), "capture"), data: make([]byte, snapLen), control: make([]byte, 256)}
	s.raw, err = s.file.SyscallConn()
	if err := cmp.Or(err, configure(fd)); err != nil {
		return nil, errors.Join(fmt.Errorf("set up a packet socket: %w", err), s.file.Close())
	}
	return s, nil
}

func configure(fd int) error {
	err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer)
	if err != nil { // In a user namespace, net.core.rmem_max is the limit.
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer)
	}
	err = errors.Join(err,
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_AUXDATA, 1),
		ether.AttachFilter(fd, reject()),
	)
	if err != nil {
		return err
	}
	allProtocols := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL}) // in network byte order
	return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allProtocols})
}

func (s *socket) withFD(do func(fd int) error) (err error) {
	closed := s.raw.Control(func(fd uintptr) { err = do(int(fd)) })
	return cmp.Or(closed, err)
}

func (s *socket) setFilter(filter code) error {
	return s.withFD(func(fd int) error { return ether.AttachFilter(fd, filter) })
}

// indexOf returns the index of an interface. Unlike a netlink request, it doesn't wait for the kernel's lock on all devices.
func (s *socket) indexOf(name string) (int, error) {
	request, err := unix.NewIfreq(name)
	if err == nil {
		err = s.withFD(func(fd int) error { return unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, request) })
	}
	if err != nil {
		return 0, fmt.Errorf("interface %s: %w", name, err)
	}
	return int(request.Uint32()), nil
}

// takeDropped returns how many frames have found the buffer full since the last call.
func (s *socket) takeDropped() (dropped int, err error) {
	err = s.withFD(func(fd int) error {
		stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
		if err == nil {
			dropped = int(stats.Drops)
		}
		return err
	})
	return dropped, err
}

// wait returns when a packet is queued, or after a time. The next read reports any error.
func (s *socket) wait(atMost time.Duration) {
	_ = s.file.SetReadDeadline(time.Now().Add(atMost))
	_ = s.raw.Read(func(fd uintptr) bool {
		// MSG_PEEK would destroy the length that the kernel reports with the frame.
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return ready > 0 || err != nil
	})
}

// read returns the next packet, if one is queued.
func (s *socket) read() (p packet, ok bool, err error) {
	err = s.withFD(func(fd int) error {
		n, controlLen, _, from, err := unix.Recvmsg(fd, s.data, s.control, 0)
		if err != nil {
			return err
		}
		link := from.(*unix.SockaddrLinklayer)
		p = packet{index: link.Ifindex, isOutgoing: link.Pkttype == unix.PACKET_OUTGOING, data: s.data[:n], length: n}
		return p.readControl(s.control[:controlLen])
	})
	if errors.Is(err, unix.EAGAIN) {
		return packet{}, false, nil
	}
	return p, err == nil, err
}

func (p *packet) readControl(control []byte) error {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return err
	}
	var stamp unix.Timespec
	var aux unix.TpacketAuxdata
	for _, m := range messages {
		switch {
		case m.Header.Level == unix.SOL_SOCKET && m.Header.Type == unix.SCM_TIMESTAMPNS:
			_, err = binary.Decode(m.Data, binary.NativeEndian, &stamp)
		case m.Header.Level == unix.SOL_PACKET && m.Header.Type == unix.PACKET_AUXDATA:
			_, err = binary.Decode(m.Data, binary.NativeEndian, &aux)
		}
		if err != nil {
			return err
		}
	}
	p.time = time.Unix(stamp.Unix())
	p.length = max(p.length, int(aux.Len))
	if aux.Status&unix.TP_STATUS_VLAN_VALID != 0 && len(p.data) >= ether.HeaderLen {
		// The kernel has taken the tag out of the frame. It goes back with its priority and type.
		tag := binary.BigEndian.AppendUint16(nil, cmp.Or(aux.Vlan_tpid, capture.TypeVLAN))
		p.data = slices.Concat(p.data[:12], binary.BigEndian.AppendUint16(tag, aux.Vlan_tci), p.data[12:])
		p.length += ether.VLANTagLen
	}
	return nil
}
