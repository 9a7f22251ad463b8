// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// netlinkTimeout limits each netlink request for an interface, so that one without an answer does not block others
// forever.
const netlinkTimeout = 5 * time.Second

// podInterface describes the interface on which an attachment's lease is used. It is stored as the attachment's
// dhcp.Client.Data.
type podInterface struct {
	// Netns is the path as the caller passed it, below the host's root directory.
	Netns  string `json:"netns"`
	IfName string `json:"ifname"`
	// Priority is the metric of the lease's routes.
	Priority int `json:"priority,omitempty"`
	// Via is the host's device through which the network can be reached without
	// the interface; empty if there is none.
	Via string `json:"via,omitempty"`
	// Port says that Via is a bridge, and that the interface was one of its ports.
	Port bool `json:"port,omitempty"`
	// Namespace is the pod's Kubernetes namespace, if the runtime has named it.
	Namespace string `json:"namespace,omitempty"`
	// LinkID is the interface's dhcp.Link.ID; empty in the records of older versions.
	LinkID string `json:"link_id,omitempty"`
}

// storedInterface returns the interface of an attachment from the Keeper's record.
func (s *Server) storedInterface(key string) (at podInterface, err error) {
	if err := json.Unmarshal(s.keeper.Data(key), &at); err != nil {
		return podInterface{}, fmt.Errorf("read attachment %s: %w", key, err)
	}
	return at, nil
}

// openedInterface is an attachment's interface, with a netlink handle that reaches it from outside its network namespace.
type openedInterface struct {
	*netlink.Handle
	link  netlink.Link
	space ns.NetNS
}

// Close closes the netlink handle and the network namespace.
func (d *openedInterface) Close() {
	d.Handle.Close()
	_ = d.space.Close() // Nothing was written to it.
}

// open opens the interface. root is the path of the host's root directory.
func (p podInterface) open(root string) (*openedInterface, error) {
	fail := func(err error) (*openedInterface, error) {
		return nil, fmt.Errorf("open interface %s in netns %q: %w", p.IfName, p.Netns, err)
	}
	path, err := dhcp.InRoot(root, p.Netns)
	if err != nil {
		return fail(errors.New(err.Error())) // not wrapped, so that isInterfaceGone doesn't mistake it for a missing interface
	}
	space, err := ns.GetNS(path)
	if err != nil {
		return fail(err)
	}
	h, err := netlink.NewHandleAt(netns.NsHandle(space.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return fail(errors.Join(err, space.Close()))
	}
	d := &openedInterface{Handle: h, space: space}
	err = h.SetSocketTimeout(netlinkTimeout)
	if err == nil {
		d.link, err = h.LinkByName(p.IfName)
	}
	if err != nil {
		d.Close()
		return fail(err)
	}
	return d, nil
}

// openLink opens a packet socket on the interface. root is the path of the host's root directory.
func (p podInterface) openLink(root string) (*dhcp.Link, error) {
	path, err := dhcp.InRoot(root, p.Netns)
	if err != nil {
		return nil, err
	}
	return dhcp.OpenLink(path, p.IfName)
}

// isInterfaceGone reports whether an interface can't be opened because it, or its network namespace, does not exist any more.
func isInterfaceGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.As(err, &ns.NSPathNotExistErr{}) || errors.As(err, &ns.NSPathNotNSErr{}) ||
		errors.As(err, &netlink.LinkNotFoundError{})
}

// withDevice calls work with the interface that has a lease. It does nothing if the interface is gone or another one
// has taken its place. The Keeper detects that by itself.
func (p podInterface) withDevice(root string, lease dhcp.Lease, work func(*openedInterface, podInterface) error) error {
	d, err := p.open(root)
	if isInterfaceGone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer d.Close()
	if !bytes.Equal(d.link.Attrs().HardwareAddr, lease.HardwareAddr) {
		return nil
	}
	return work(d, p)
}
