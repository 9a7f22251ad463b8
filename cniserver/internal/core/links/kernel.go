// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package links

import (
	"errors"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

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
