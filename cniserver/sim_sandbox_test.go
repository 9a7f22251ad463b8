// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// This file plays the kernel and Open vSwitch for the real ADD and DEL, and for the renewals of a pod's lease. It decides nothing.

// sandbox is the network namespace of a pod on a node of a cluster.
type sandbox struct {
	call  cnicall.Call
	node  *simnet.Node
	guard portSecurity
	// changed is called when the pod's address changes.
	changed func()
	// veth is nil while the pod has no interface.
	veth atomic.Pointer[veth]
}

type veth struct {
	record state.Attachment
	port   *simnet.Port
	// host is the pod's kernel. It is nil for a VM.
	host *simnet.Host
}

var errNoSandbox = errors.New("the pod's network namespace is not simulated")

func (d *simDatapath) sandboxAt(netns string) (*sandbox, error) {
	if s, ok := d.sandboxes.Load(netns); ok {
		return s.(*sandbox), nil
	}
	return nil, errNoSandbox
}

func (d *simDatapath) vethIn(netns string) (*sandbox, *veth, error) {
	s, err := d.sandboxAt(netns)
	if err != nil {
		return nil, nil, err
	}
	if v := s.veth.Load(); v != nil {
		return s, v, nil
	}
	return nil, nil, unix.ENODEV
}

func openNoNetns(cnicall.Call) (*podif.Netns, error) { return nil, nil }

func (i simInterfaces) Plug(_ context.Context, a *state.Add, _ *podif.Netns) error {
	s, err := i.sandboxAt(a.Netns)
	if err != nil {
		return err
	}
	v := &veth{record: a.Attachment, port: s.node.AddPort(a.HostIfName)}
	v.port.SetGuard(s.guard)
	if !a.IsVM() {
		v.host = v.port.AddHost(a.HWAddr)
	}
	s.veth.Store(v)
	return nil
}

func (i simInterfaces) Unplug(_ context.Context, a state.Attachment) error {
	if s, v, err := i.vethIn(a.Netns); err == nil {
		s.veth.Store(nil)
		v.port.StopGuest()
		if v.host != nil {
			v.host.SetPaused(true)
		}
		s.node.RemovePort(a.HostIfName)
	}
	return nil
}

func (i simInterfaces) OpenLink(netns, _ string) (*dhcp.Link, error) {
	_, v, err := i.vethIn(netns)
	if err != nil {
		return nil, err
	}
	link, _, err := i.AsWorkload(v.record, rawlink.Options{})
	return (*dhcp.Link)(link), err
}

func (i simInterfaces) WithNodeLink(ctx context.Context, a *state.Add, do func(*dhcp.Link) error) error {
	return i.NodeAccessTo(a.Segment()).WithLink(ctx, podif.HostMAC(a.ContainerID, a.IfName), do)
}

func (i simInterfaces) Configure(a *state.Add, _ *podif.Netns, end time.Time) (routes []dhcp.Route, omitted []string, err error) {
	return nil, nil, i.setAddress(a.Attachment, a.Lease.Addr, end)
}

func (i simInterfaces) Reconfigure(a state.Attachment, _, now dhcp.Lease, end time.Time, _ func(*ifconfig.Snapshot) error) (routes []dhcp.Route, omitted []string, err error) {
	return nil, nil, i.setAddress(a, now.Addr, end)
}

func (i simInterfaces) RestoreAddress(a state.Attachment, lease dhcp.Lease, end time.Time, _ func(*ifconfig.Snapshot) error) (restored bool, err error) {
	if _, v, _ := i.vethIn(a.Netns); v == nil || v.host.Addr() == lease.Addr.Addr() {
		return false, nil
	}
	return true, i.setAddress(a, lease.Addr, end)
}

func (i simInterfaces) SetLifetime(a state.Attachment, addr netip.Prefix, end time.Time) error {
	if _, v, _ := i.vethIn(a.Netns); v == nil || v.host.Addr() != addr.Addr() {
		return nil
	}
	return i.setAddress(a, addr, end)
}

func (simInterfaces) SaveRoutes(state.Attachment, dhcp.Lease, time.Time, func(*ifconfig.Snapshot) error) error {
	return nil
}

func (i simInterfaces) setAddress(a state.Attachment, addr netip.Prefix, end time.Time) error {
	lifetime := simnet.Forever
	if !end.IsZero() {
		lifetime = time.Until(end)
	}
	s, v, err := i.vethIn(a.Netns)
	if err == nil {
		v.host.SetAddr(addr.Addr(), lifetime, s.changed)
	}
	return err
}

func (simInterfaces) AssignMAC(context.Context, *state.Add) error         { return nil }
func (simInterfaces) CheckDriver(context.Context, state.Attachment) error { return nil }

func (simInterfaces) SetNeighbor(*state.Add, *podif.Netns, netip.Addr, net.HardwareAddr) error {
	return nil
}

func (simInterfaces) CopyDHCPReplies(state.Attachment, map[string]state.Attachment) (stop func(), err error) {
	return func() {}, nil
}

// AwaitInstalled returns when the controller has created the pod's logical port.
func (d *simDatapath) AwaitInstalled(ctx context.Context, a state.Attachment) error {
	s, err := d.sandboxAt(a.Netns)
	for try := 0; err == nil && !s.guard.isInstalled(a); try++ {
		err = backoff.Sleep(ctx, backoff.Delay(10*time.Millisecond, time.Second, try))
	}
	return err
}

// isInstalled is true at once for a migration's target, whose port may be disabled.
func (g portSecurity) isInstalled(a state.Attachment) bool {
	return g.zone.portOf(g.pod).name != "" || a.AwaitsMigration()
}

func (d *simDatapath) FlowsOfAddress(_ context.Context, a state.Attachment, addr netip.Addr) (vswitch.AddressFlows, error) {
	s, err := d.sandboxAt(a.Netns)
	if err != nil {
		return vswitch.AddressFlows{}, err
	}
	if s.guard.zone.portOf(s.guard.pod).senders[a.MAC].mayUse(addr) {
		return vswitch.AddressFlows{Allowed: outcome.Passed}, nil
	}
	return vswitch.AddressFlows{Allowed: outcome.Failed}, nil
}

func (*simDatapath) Install(context.Context, *state.Add, *podif.Netns) error           { return nil }
func (*simDatapath) Remove(context.Context, state.Attachment) error                    { return nil }
func (*simDatapath) AddPort(context.Context, *state.Add) error                         { return nil }
func (*simDatapath) RemovePort(context.Context, state.Attachment) error                { return nil }
func (*simDatapath) WriteRecord(context.Context, state.Attachment, netip.Prefix) error { return nil }
func (*simDatapath) Removals() uint64                                                  { return 0 }

func (*simDatapath) RemoveSandboxPorts(context.Context, string, string) ([]string, error) {
	return nil, nil
}

// simSwitch is a simDatapath with the node's own access to the segment.
type simSwitch struct {
	*simDatapath
	opener links.Opener
	unusedSwitch
}

// unusedSwitch stands for the methods that only a CHECK, a GC or a STATUS calls. They panic.
type unusedSwitch struct{ attach.Switch }

func (s simSwitch) NodeAccessTo(on state.Segment) vswitch.NodeAccess {
	return s.opener.NodeAccessTo(on)
}

// noPortLimit is a node that has room for any number of ports, and whose ovn-controller answers at once.
type noPortLimit struct{}

func (noPortLimit) Reserve(context.Context, state.Attachment) (string, error)     { return "", nil }
func (noPortLimit) Release(state.Attachment)                                      {}
func (noPortLimit) Backlog(context.Context, state.Segment) *evidence.SmallBacklog { return nil }
func (noPortLimit) OVNVersion() string                                            { return "" }
func (noPortLimit) PingOVNController(context.Context) error                       { return nil }
