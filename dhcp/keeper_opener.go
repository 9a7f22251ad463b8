// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// netnsOpener gives the Keeper access to network namespaces and clocks. Tests replace its implementation, kernelOpener.
// The methods return errGone if an interface or namespace is gone or was replaced.
type netnsOpener interface {
	// netnsID returns an ID of the namespace at a path, or of opened's namespace if opened is not nil. A later
	// namespace with the same path gets another ID.
	netnsID(netns string, opened *Link) (string, error)
	// open opens a client's interface. If own is valid, it is the leased address, whose DHCP client port stays bound
	// until the conn is closed: see rawlink.Options.
	open(id storedClient, own netip.Addr) (conn, error)
	// clocks returns the time since the node's boot, including suspend, and the time of the wall clock.
	clocks() (sinceStart time.Duration, wall time.Time)
}

// errGone reports that an interface or a network namespace is gone.
var errGone = errors.New("interface is gone")

// kernelOpener opens the real interfaces of this node. boot is the current boot ID, and the paths of namespaces start
// from the directory root: see InRoot.
type kernelOpener struct{ boot, root string }

func newKernelOpener(root string) (kernelOpener, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return kernelOpener{}, fmt.Errorf("read boot ID: %w", err)
	}
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, new(unix.Timespec)); err != nil {
		return kernelOpener{}, fmt.Errorf("read boot clock: %w", err)
	}
	return kernelOpener{strings.TrimSpace(string(boot)), root}, nil
}

// netnsID combines the node's boot ID and the namespace's inode. The inode numbers of deleted namespaces are reused, so
// open checks the interface too.
func (k kernelOpener) netnsID(netns string, opened *Link) (string, error) {
	switch {
	case netns == "":
		return k.boot, nil // this process never changes its own namespace
	case opened != nil:
		return k.boot + "/" + string(opened.raw().NetnsInode()), nil
	}
	var s unix.Stat_t
	path, err := InRoot(k.root, netns)
	if err == nil {
		err = unix.Stat(path, &s)
	}
	if k.isGone(netns, err) {
		err = fmt.Errorf("%w: %w", errGone, err)
	}
	if err != nil {
		return "", fmt.Errorf("netns %q: %w", netns, err)
	}
	return k.boot + "/" + string(rawlink.InodeOf(s)), nil
}

func (k kernelOpener) open(id storedClient, own netip.Addr) (conn, error) {
	boot, wanted, _ := strings.Cut(id.NetnsID, "/")
	if boot != k.boot {
		return nil, fmt.Errorf("netns %q: %w: the node was rebooted", id.Netns, errGone)
	}
	path, err := id.Netns, error(nil)
	if path != "" {
		path, err = InRoot(k.root, path)
	}
	var link *rawlink.Link
	if err == nil {
		opts := rawlink.Options{Inode: rawlink.NetnsInode(wanted), IPv6: id.IPv6}
		if !id.IPv6 {
			opts.LeasedAddr = own
		}
		link, err = rawlink.Open(path, id.IfName, opts)
	}
	if k.isGone(id.Netns, err) {
		return nil, fmt.Errorf("%w: %w", errGone, err)
	}
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(link.HardwareAddr(), id.HardwareAddr) {
		err := fmt.Errorf("%s in netns %q: %w: its hardware address is now %s", id.IfName, id.Netns, errGone, link.HardwareAddr())
		return nil, errors.Join(err, link.Close())
	}
	return link, nil
}

func (k kernelOpener) clocks() (sinceStart time.Duration, wall time.Time) {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // newKernelOpener has checked that this works
	return time.Duration(t.Nano()), wallClock()
}

// isGone reports whether err says that an interface or its network namespace is gone. If even
// the directory of the namespace's path is missing, this process just can't see it, as in a
// container without the host's /run. In /proc, the directory disappears with the process.
func (k kernelOpener) isGone(netns string, err error) bool {
	if !errors.Is(err, fs.ErrNotExist) {
		return errors.Is(err, rawlink.ErrNotNetns) || errors.Is(err, rawlink.ErrNetnsReplaced) || errors.Is(err, unix.ENODEV)
	}
	if strings.HasPrefix(netns, "/proc/") {
		return true
	}
	path, err := InRoot(k.root, netns)
	if err == nil {
		_, err = os.Stat(filepath.Dir(path))
	}
	return err == nil
}

// callersOpener opens interfaces with KeeperConfig.OpenLink.
type callersOpener struct {
	kernelOpener
	openLink func(netns, ifname string) (*Link, error)
}

func (o callersOpener) open(id storedClient, _ netip.Addr) (conn, error) {
	link, err := o.openLink(id.Netns, id.IfName)
	if o.isGone(id.Netns, err) {
		return nil, fmt.Errorf("%w: %w", errGone, err)
	}
	if err != nil {
		return nil, err
	}
	return link.raw(), nil
}

// HiddenNetnsDir returns a missing directory of network namespaces if, for lack of it, the Keeper can renew none of its
// leases. That happens in a container that doesn't mount the directory. Otherwise it returns "".
func (k *Keeper) HiddenNetnsDir() string {
	hidden := ""
	for _, r := range k.records.All() {
		if r.State == releasing || !k.netnsExists(r) {
			continue
		}
		_, err := k.opener.netnsID(r.Client.Netns, nil)
		if !errors.Is(err, fs.ErrNotExist) {
			return ""
		}
		hidden = filepath.Dir(r.Client.Netns)
	}
	return hidden
}

// hardwareAddrOf returns the hardware address of a client's interface. It must run in the client's network namespace.
func hardwareAddrOf(client storedClient) (net.HardwareAddr, error) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // a packet socket is slow to close
	if err != nil {
		return nil, err
	}
	defer unix.Close(socket)
	id, err := rawlink.InterfaceID(socket, client.IfName)
	if err != nil {
		return nil, err
	}
	if id != client.LinkID {
		return nil, errGone
	}
	link, err := net.InterfaceByName(client.IfName)
	if err != nil {
		return nil, err
	}
	return link.HardwareAddr, nil
}

// updateHardwareAddr updates the record of a client with a LinkID whose interface has a new hardware address. The
// client keeps its lease, since servers identify it by the client identifier (RFC 2131, 4.2).
func (k *Keeper) updateHardwareAddr(lock *keyLock, r leaseRecord) leaseRecord {
	if r.Client.LinkID == "" || !k.netnsExists(r) {
		return r
	}
	var hw net.HardwareAddr
	path, err := InRoot(k.cfg.Root, r.Client.Netns)
	if err == nil {
		_, err = rawlink.InNetns(path, "", func() (err error) {
			hw, err = hardwareAddrOf(r.Client)
			return err
		})
	}
	if err != nil || len(hw) != 6 || bytes.Equal(hw, r.Client.HardwareAddr) {
		return r // the next exchange opens the interface, and reports any error
	}
	k.cfg.Log.Info("DHCP client has a new MAC address", "key", lock.key, "ifname", r.Client.IfName, "mac", hw.String())
	r.Client.HardwareAddr = hexBytes(hw)
	r.Lease = withHardwareAddr(r.Lease, hw)
	r.Notified = withHardwareAddr(r.Notified, hw)
	r.Attempted = withHardwareAddr(r.Attempted, hw)
	k.saveRecord(lock.entry, r)
	return r
}

func withHardwareAddr(lease *Lease, hw net.HardwareAddr) *Lease {
	if lease == nil {
		return nil
	}
	changed := *lease
	changed.GrantedTo = lease.grantedHardwareAddr()
	changed.HardwareAddr = hw
	return &changed
}

// grantedHardwareAddr returns the hardware address to which the last ACK was granted. ISC dhcpd ignores a RELEASE for
// any other, whatever its client identifier.
func (l Lease) grantedHardwareAddr() net.HardwareAddr {
	if l.GrantedTo != nil {
		return l.GrantedTo
	}
	return l.HardwareAddr
}
