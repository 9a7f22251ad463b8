// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package links opens the node's connections to guests, ports and uplinks. Protocol code gets them from an [Opener], so that it
// also runs in virtual time on the segment of package simnet.
package links

import (
	"context"
	"errors"
	"net"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// Opener opens connections, and says which there are.
type Opener interface {
	// ToGuest opens the node's end of a port. What is sent there reaches only the workload.
	ToGuest(ifname string, opts rawlink.Options) (Conn, error)
	// AsWorkload opens the pod's end of a port, and returns its MTU. What is sent there takes the way of the workload's frames.
	AsWorkload(a state.Attachment, opts rawlink.Options) (link *rawlink.Link, mtu int, err error)
	// NodeAccessTo returns the node's own connection to a segment.
	NodeAccessTo(state.Segment) vswitch.NodeAccess
	// RaiseMTU lets the link of a NodeAccess send packets of a size. Open vSwitch gives a new port at most 1500.
	RaiseMTU(ifname string, mtu int) error
	// TapUplink opens a socket that receives an uplink's frames before Open vSwitch does, and sends past it. They have their VLAN
	// tags. Outgoing frames are only for short tests, because the kernel has to copy every frame that the node sends.
	TapUplink(ifname string, filter []bpf.Instruction, withOutgoing bool) (rawlink.Socket, error)
	// NewWatcher returns a Watcher that listens on the node's ports.
	NewWatcher(watcher.Config) *watcher.Watcher

	// CheckGuestAttached returns an error if no guest runs behind a port.
	CheckGuestAttached(state.Attachment) error
	// UplinkInterfaces and WayOut are documented at vswitch.Switch.
	UplinkInterfaces(ctx context.Context, physicalNetwork string) ([]vswitch.UplinkInterface, error)
	WayOut(context.Context, state.Segment) (device vswitch.Device, overhead int, err error)
}

// Conn is a connection on an interface of the node.
type Conn interface {
	rawlink.Conn
	HardwareAddr() net.HardwareAddr
	Close() error
}

// AsAttachedWorkload is Opener.AsWorkload for frames that draw a workload's traffic to this node. It fails for a VM whose guest
// isn't here, because the port of a guest that has migrated away is enabled until a controller learns of that.
func AsAttachedWorkload(opener Opener, a state.Attachment) (*rawlink.Link, error) {
	if a.IsVM() {
		if err := opener.CheckGuestAttached(a); err != nil {
			return nil, err
		}
	}
	link, _, err := opener.AsWorkload(a, rawlink.Options{})
	return link, err
}

// tapBuffer holds a few hundred frames. The kernel drops the rest of a flood.
const tapBuffer = 128 << 10

// Kernel returns the Opener of a real node, whose connections are packet sockets.
func Kernel(sw *vswitch.Switch) Opener { return kernelOpener{sw} }

type kernelOpener struct{ *vswitch.Switch }

func (kernelOpener) ToGuest(ifname string, opts rawlink.Options) (Conn, error) {
	return rawlink.Open("", ifname, opts)
}

func (kernelOpener) AsWorkload(a state.Attachment, opts rawlink.Options) (*rawlink.Link, int, error) {
	return podif.OpenPodEndWith(a, opts)
}

func (kernelOpener) RaiseMTU(ifname string, mtu int) error { return netdev.RaiseMTU(ifname, mtu) }

func (kernelOpener) TapUplink(ifname string, filter []bpf.Instruction, withOutgoing bool) (rawlink.Socket, error) {
	socket, err := rawlink.Listen(ifname, tapBuffer, filter)
	if err != nil {
		return nil, err
	}
	err = socket.KeepVLANTags()
	if err == nil && !withOutgoing {
		err = socket.SetOption(unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
	}
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return socket, nil
}

func (kernelOpener) NewWatcher(cfg watcher.Config) *watcher.Watcher { return watcher.New(cfg) }

func (kernelOpener) CheckGuestAttached(a state.Attachment) error { return podif.CheckGuestAttached(a) }
