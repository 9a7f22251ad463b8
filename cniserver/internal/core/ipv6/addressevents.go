// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

// addressMonitor reports changes of IPv6 addresses and of what routers announce, in the network namespaces of pods. One
// socket in the daemon's own namespace receives all of them (NETLINK_LISTEN_ALL_NSID in netlink(7)). So no socket keeps
// the namespace of a deleted pod alive.
type addressMonitor struct {
	// changed is called with the key of each namespace in which something has changed. duplicate is the address that
	// the kernel there has given up because another host has it, or the zero Addr if there is none.
	changed func(key string, duplicate netip.Addr)
	log     *slog.Logger
	// first passes the first netlink socket to the method run. watchNetns opens it for the first namespace to watch.
	first chan *os.File

	mu     sync.Mutex
	opened bool
	// missing says that events were lost, and that this has not been reported yet.
	missing bool
	ids     map[string]int32 // of the attachments' network namespaces, as seen from the daemon's, by key
}

func newAddressMonitor(changed func(key string, duplicate netip.Addr), log *slog.Logger) *addressMonitor {
	return &addressMonitor{changed: changed, log: log, first: make(chan *os.File, 1), ids: map[string]int32{}}
}

// openAddressSocket opens a socket that reports IPv6 addresses, and prefixes and flags that routers announce.
func openAddressSocket() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	err = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_LISTEN_ALL_NSID, 1)
	if err != nil {
		// Remedy: Add the NET_BROADCAST capability to the node daemon's container.
		err = fmt.Errorf("listen to other network namespaces, which needs CAP_NET_BROADCAST: %w", err)
	} else {
		err = unix.Bind(fd, &unix.SockaddrNetlink{
			Family: unix.AF_NETLINK,
			Groups: 1<<(unix.RTNLGRP_IPV6_IFADDR-1) | 1<<(unix.RTNLGRP_IPV6_PREFIX-1) | 1<<(unix.RTNLGRP_IPV6_IFINFO-1),
		})
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "netlink"), nil
}

// watchNetns begins to listen for changes in a network namespace; forgetAttachment ends that.
func (e *addressMonitor) watchNetns(key string, netns int) error {
	id, err := netlink.GetNetNsIdByFd(netns)
	if err == nil && id < 0 {
		// A namespace has no id until the kernel needs one, for example for the other end of a veth pair.
		err = netlink.SetNetNsIdByFd(netns, -1)
		if err == nil || errors.Is(err, unix.EEXIST) {
			id, err = netlink.GetNetNsIdByFd(netns)
		}
	}
	if err != nil {
		return fmt.Errorf("get the id of the network namespace: %w", err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.opened {
		socket, err := openAddressSocket()
		if err != nil {
			return err
		}
		e.first <- socket
		e.opened = true
	}
	e.ids[key] = int32(id)
	return nil
}

func (e *addressMonitor) forgetAttachment(key string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.ids, key)
}

// reopenDelay is the time between the failure of a socket and the attempt to open a new one.
const reopenDelay = time.Second

// run listens until ctx ends. If a socket fails, it opens another and reports a change in every namespace.
func (e *addressMonitor) run(ctx context.Context) error {
	var socket *os.File
	select {
	case socket = <-e.first:
	case <-ctx.Done():
		return ctx.Err()
	}
	for {
		err := e.listen(ctx, socket)
		for socket = nil; socket == nil; socket, err = openAddressSocket() {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			e.log.Warn("can't receive changes of pods' IPv6 addresses; opening a new socket", "err", err)
			_ = backoff.Sleep(ctx, reopenDelay)
		}
		e.reportChange(allNamespaces, netip.Addr{})
	}
}

// allNamespaces stands for the ids of all network namespaces.
const allNamespaces = -1

// listen reports the events from a socket until the socket fails or ctx ends, and closes it.
func (e *addressMonitor) listen(ctx context.Context, socket *os.File) error {
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	conn, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	message, control := make([]byte, 4096), make([]byte, unix.CmsgSpace(4))
	for {
		var size, n int
		var failed error
		err := conn.Read(func(fd uintptr) bool {
			size, n, _, _, failed = unix.Recvmsg(int(fd), message, control, 0)
			return !errors.Is(failed, unix.EAGAIN)
		})
		if errors.Is(failed, unix.ENOBUFS) { // events were lost, but the socket goes on
			e.reportLostEvents()
			continue
		}
		if err != nil || failed != nil {
			return errors.Join(err, failed)
		}
		if id, ok := namespaceID(control[:n]); ok {
			// The message may be about any interface of the namespace, so only the log and the metric show a panic.
			_ = panics.FromContext(ctx).Do("frame", "a netlink message", func() { e.reportChange(id, parseDuplicateAddr(message[:size])) })
		}
	}
}

// reportLostEvents reports a change in every namespace after events were lost. It waits a second first, so that a pod that floods
// the socket causes little work for other pods.
func (e *addressMonitor) reportLostEvents() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.missing {
		return
	}
	e.missing = true
	time.AfterFunc(reopenDelay, func() {
		e.mu.Lock()
		e.missing = false
		e.mu.Unlock()
		e.reportChange(allNamespaces, netip.Addr{})
	})
}

// reportChange calls changed for each attachment in the network namespace with this id.
func (e *addressMonitor) reportChange(id int32, duplicate netip.Addr) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key, in := range e.ids {
		if in == id || id == allNamespaces {
			e.changed(key, duplicate)
		}
	}
}

// namespaceID returns the id of the network namespace that a
// message comes from. ok is false for the socket's own namespace.
func namespaceID(control []byte) (id int32, ok bool) {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return 0, false
	}
	for _, m := range messages {
		if m.Header.Level == unix.SOL_NETLINK && m.Header.Type == unix.NETLINK_LISTEN_ALL_NSID && len(m.Data) == 4 {
			return int32(binary.NativeEndian.Uint32(m.Data)), true
		}
	}
	return 0, false
}

// parseDuplicateAddr returns the address that the kernel has given up because another host has it. Only this netlink message
// reports that; the interface doesn't show it later. Any other message gives the zero Addr: it only says in which
// namespace to look.
func parseDuplicateAddr(message []byte) (duplicate netip.Addr) {
	const head = unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg
	if len(message) < head || binary.NativeEndian.Uint16(message[4:]) != unix.RTM_DELADDR || message[unix.SizeofNlMsghdr+2]&unix.IFA_F_DADFAILED == 0 {
		return duplicate
	}
	attrs, err := nl.ParseRouteAttr(message[head:])
	if err != nil {
		return duplicate
	}
	for _, a := range attrs {
		if a.Attr.Type == unix.IFA_ADDRESS {
			duplicate, _ = netip.AddrFromSlice(a.Value)
		}
	}
	return duplicate
}
