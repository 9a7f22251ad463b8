// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ether

import (
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// BindPacketSocket binds a packet socket that was opened for no protocol to an interface. The socket then
// receives the interface's incoming and outgoing frames that pass filter, and never any other frame.
func BindPacketSocket(fd int, ifname string, filter []bpf.Instruction) error {
	request, err := unix.NewIfreq(ifname)
	if err != nil {
		return fmt.Errorf("interface name: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, request); err != nil {
		return fmt.Errorf("find the interface: %w", err)
	}
	if err := AttachFilter(fd, filter); err != nil {
		return err
	}
	// Only sockets for all protocols receive outgoing frames.
	all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL}) // in network byte order
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: int(request.Uint32()), Protocol: all}); err != nil {
		return fmt.Errorf("bind packet socket: %w", err)
	}
	return nil
}

// AttachFilter makes a socket receive only the frames that pass filter.
func AttachFilter(fd int, filter []bpf.Instruction) error {
	program, err := bpf.Assemble(filter)
	if err != nil {
		return fmt.Errorf("assemble filter: %w", err)
	}
	var raw []unix.SockFilter
	for _, i := range program {
		raw = append(raw, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(raw)), Filter: &raw[0]}); err != nil {
		return fmt.Errorf("attach filter: %w", err)
	}
	return nil
}

// OpenPacketSocket opens a packet socket for the frames that leave and enter the interface. It sees
// incoming frames before a bridge or datapath takes them, and outgoing ones after that.
func OpenPacketSocket(ifname string, receiveBuffer int, filter []bpf.Instruction) (fd int, err error) {
	// With protocol 0 the socket receives nothing until it is bound, which is after the filter is set.
	fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("open packet socket: %w", err)
	}
	err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer)
	if err != nil {
		err = fmt.Errorf("set receive buffer: %w", err)
	} else {
		err = BindPacketSocket(fd, ifname, filter)
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}
