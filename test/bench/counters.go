// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// counter counts one kind of event.
type counter struct {
	name  string
	count func() (int, error)
}

type counters []counter

// counters starts to count. stop ends that.
func (c *containers) counters() (_ counters, stop func(), err error) {
	var dhcpFrames, arpFrames, writes, files atomic.Int64
	of := func(n *atomic.Int64) func() (int, error) { return func() (int, error) { return int(n.Load()), nil } }
	wire, err := c.listen(&dhcpFrames, &arpFrames)
	if err != nil {
		return nil, nil, err
	}
	folders, err := filepath.Glob(filepath.Join(c.StateDir(0), "*"))
	if err != nil {
		return nil, nil, errors.Join(err, wire.Close())
	}
	records, err := watchFiles(unix.IN_CLOSE_WRITE, &files, folders...)
	if err != nil {
		return nil, nil, errors.Join(err, wire.Close())
	}
	// The daemons replace an object's file, so a write ends with a rename.
	objects, err := watchFiles(unix.IN_MOVED_TO, &writes, c.Objects)
	if err != nil {
		return nil, nil, errors.Join(err, wire.Close(), records.Close())
	}
	return counters{
		{"DHCP frames", of(&dhcpFrames)},
		{"ARP frames", of(&arpFrames)},
		{"writes of the pod's object", of(&writes)},
		{"writes of record files", of(&files)},
		{"transactions in Open vSwitch's database", func() (int, error) { return transactionsOf(c.Lab.Nodes[0].OVSDB) }},
		{"transactions in the northbound database", func() (int, error) { return transactionsOf(c.Lab.NB) }},
	}, func() {
		_ = errors.Join(wire.Close(), records.Close(), objects.Close()) // nobody reads them any more
	}, nil
}

// listen counts the frames that the physical network's gateway and DHCP server send and receive.
func (c *containers) listen(dhcpFrames, arpFrames *atomic.Int64) (conn *packet.Conn, err error) {
	err = ns.WithNetNSPath(c.Lab.PhysNetns(), func(ns.NetNS) error {
		ifi, err := net.InterfaceByName(c.Lab.Phys.Bridge)
		if err == nil {
			conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ALL, nil)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	go func() {
		for frame := make([]byte, 2048); ; {
			n, _, err := conn.ReadFrom(frame)
			if err != nil {
				return
			}
			d, isDatagram := dhcp.ParseDatagram(frame[:n])
			switch {
			case isDatagram && (d.To == 67 || d.To == 68):
				dhcpFrames.Add(1)
			case n > 14 && binary.BigEndian.Uint16(frame[12:]) == unix.ETH_P_ARP:
				arpFrames.Add(1)
			}
		}
	}()
	return conn, nil
}

// watchFiles counts the events of a kind in folders, see inotify(7).
func watchFiles(kind uint32, seen *atomic.Int64, folders ...string) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	for _, folder := range folders {
		// The kernel merges equal events that follow each other. IN_OPEN keeps them apart.
		_, failed := unix.InotifyAddWatch(fd, folder, unix.IN_OPEN|kind)
		err = errors.Join(err, failed)
	}
	if err != nil {
		return nil, errors.Join(err, events.Close())
	}
	go func() {
		for buf := make([]byte, 64<<10); ; {
			n, err := events.Read(buf)
			if err != nil {
				return
			}
			for b := buf[:n]; len(b) >= unix.SizeofInotifyEvent; {
				if binary.NativeEndian.Uint32(b[4:])&kind != 0 {
					seen.Add(1)
				}
				b = b[unix.SizeofInotifyEvent+binary.NativeEndian.Uint32(b[12:]):]
			}
		}
	}()
	return events, nil
}

// transactionsOf counts the transactions in a database's file. It skips those of OVN's and Open
// vSwitch's own daemons: they have a comment, or only say whether a port is up.
func transactionsOf(endpoint string) (count int, err error) {
	all, err := readTransactions(endpoint)
	if err != nil {
		return 0, err
	}
	for _, tables := range all {
		var ports map[string]map[string]json.RawMessage
		_ = json.Unmarshal(tables[portTable], &ports) // other databases have no such table
		isUp := len(ports) > 0
		for _, columns := range ports {
			isUp = isUp && len(columns) == 1 && columns["up"] != nil
		}
		if tables["_comment"] == nil && !isUp && tables["NB_Global"] == nil {
			count++
		}
	}
	return count, nil
}
