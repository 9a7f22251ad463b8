// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// The CNI calls reach the kernel, Open vSwitch and ovn-controller through these interfaces, so that they also run in a simulation.

// Interfaces is the part of podif.Interfaces that the CNI calls use.
type Interfaces interface {
	Plug(context.Context, *state.Add, *podif.Netns) error
	Unplug(context.Context, state.Attachment) error
	CheckDriver(context.Context, state.Attachment) error
	Configure(a *state.Add, netns *podif.Netns, end time.Time) (routes []dhcp.Route, omitted []string, err error)
	SetNeighbor(a *state.Add, netns *podif.Netns, addr netip.Addr, hw net.HardwareAddr) error
	OpenLink(netns, ifname string) (*dhcp.Link, error)
}

// Filters is the part of filter.Filters that the CNI calls use.
type Filters interface {
	Install(context.Context, *state.Add, *podif.Netns) error
	Remove(context.Context, state.Attachment) error
}

// Switch is the part of vswitch.Switch that the CNI calls use.
type Switch interface {
	AddPort(context.Context, *state.Add) error
	AwaitInstalled(context.Context, state.Attachment) error
	FlowsOfAddress(context.Context, state.Attachment, netip.Addr) (vswitch.AddressFlows, error)
	WriteRecord(context.Context, state.Attachment, netip.Prefix) error
	RemovePort(context.Context, state.Attachment) error
	RemoveSandboxPorts(ctx context.Context, sandbox, ifname string) ([]string, error)
	Removals() uint64
	FlushLearnedMACs(state.Segment)
	AttachmentsOn(ctx context.Context, network string) (map[wire.Attachment]bool, error)
	CheckPort(context.Context, state.Attachment, dhcp.Lease) error
	CheckInstalled(context.Context, state.Attachment) error
	NodeAccessTo(state.Segment) vswitch.NodeAccess
	Ping(context.Context) error
}

// PortLimit is the part of portlimit.Gate that the CNI calls use.
type PortLimit interface {
	Release(state.Attachment)
	OVNVersion() string
	PingOVNController(context.Context) error
}
