// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Netns is a pod's network namespace, held open, with a netlink handle that works on its links from outside.
type Netns struct {
	ns.NetNS
	*netlink.Handle
}

// OpenNetns opens the network namespace at path. The caller closes it.
func OpenNetns(path string) (*Netns, error) {
	n, err := ns.GetNS(path)
	if err != nil {
		return nil, err
	}
	h, err := netlink.NewHandleAt(netns.NsHandle(n.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("netlink in network namespace %s: %w", path, err), n.Close())
	}
	return &Netns{NetNS: n, Handle: h}, nil
}

// IsNetnsGone reports whether an error of OpenNetns says that the network namespace doesn't exist.
func IsNetnsGone(err error) bool {
	return errors.As(err, &ns.NSPathNotExistErr{}) || errors.As(err, &ns.NSPathNotNSErr{})
}

// HasLostNetns reports whether an attachment's network namespace seems to be gone. If even its directory is missing,
// this process may just not see it, as in a container that doesn't mount that directory. In that case it returns true
// only for a veth pair, since Interfaces.Exists then shows for certain whether the pod is still there.
func HasLostNetns(a state.Attachment) bool {
	if !IsNetnsGone(ns.IsNSorErr(a.Netns)) {
		return false
	}
	if !a.HasVF() || strings.HasPrefix(a.Netns, "/proc/") { // in /proc, the directory goes with the process
		return true
	}
	_, err := os.Stat(filepath.Dir(a.Netns))
	return err == nil
}

// IsHost reports whether p is the network namespace of this process.
func (p *Netns) IsHost() (bool, error) {
	var own, other unix.Stat_t
	// /proc/self shows the main thread, which may be in a pod's namespace for another goroutine.
	if err := unix.Stat("/proc/thread-self/ns/net", &own); err != nil {
		return false, err
	}
	err := unix.Fstat(int(p.Fd()), &other)
	return own.Dev == other.Dev && own.Ino == other.Ino, err
}

// Do calls do in the namespace. That takes another goroutine, whose panic Do passes on to its caller.
func (p *Netns) Do(do func(ns.NetNS) error) error {
	var inside panics.Group
	defer inside.Wait()
	return p.NetNS.Do(func(host ns.NetNS) (err error) {
		inside.Do(func() { err = do(host) })
		return err
	})
}

// Close closes the namespace and its netlink handle. It does nothing if p is nil, as it is for a simulated pod.
func (p *Netns) Close() error {
	if p == nil {
		return nil
	}
	p.Handle.Close()
	return p.NetNS.Close()
}

// HostMAC returns the MAC address of the node's end of an attachment's veth pair. The address
// identifies that interface, whatever its name.
func HostMAC(containerID, ifname string) net.HardwareAddr {
	return podnet.DeriveMAC("host", containerID, ifname, "")
}

// addrGenNone stops the kernel from generating IPv6 addresses for an interface (linux/if_link.h,
// IN6_ADDR_GEN_MODE_NONE).
const addrGenNone = 1

// setUpInterface sets up the pod's interface. One that leads to a guest gets no IPv6 address: an address derived from
// the MAC address would duplicate the guest's own.
func (p *Netns) setUpInterface(a *state.Add) error {
	if err := p.configureIPv6(a.Attachment); err != nil {
		return err
	}
	if a.IsVM() {
		link, err := p.LinkByName(a.IfName)
		if err == nil {
			err = p.LinkSetIP6AddrGenMode(link, addrGenNone)
		}
		if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) { // without IPv6 there is nothing to turn off
			return fmt.Errorf("turn off IPv6 on interface %s: %w", a.IfName, err)
		}
	}
	return netdev.SetUp(p.Handle, a.IfName)
}

// WithNetns calls do with an attachment's network namespace. It is no error if that is gone.
func WithNetns(a state.Attachment, do func(*Netns) error) error {
	netns, err := OpenNetns(a.Netns)
	if err == nil {
		defer netns.Close()
		err = do(netns)
	}
	if IsNetnsGone(err) {
		return nil
	}
	return err
}
