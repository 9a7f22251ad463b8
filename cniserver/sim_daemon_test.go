// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// simDaemon is a node daemon whose observers the tests can ask directly.
type simDaemon struct {
	*Server
	*observers
}

// startDaemon is Server.Run without the CNI calls and the work that follows Open vSwitch. It goes on from the state directory.
func (s *simulation) startDaemon() {
	d := s.newDaemon()
	d.guests.ResumeAll()
	s.daemon = d
	s.stopDaemon = s.inBackground(d.newContext(s.t.Context()), slices.Concat(d.workForCalls(), d.workOnAttachments())...)
}

// newDaemon is Server.assemble with the simulated datapath.
func (s *simulation) newDaemon() simDaemon {
	cfg := testConfig(s.stateDir, s.nodeName, s.api, s.log)
	cfg.MaxFrameRate = s.frameCap
	cfg.DisabledObservers = s.disabledObservers
	cfg.FollowNodes = func(ctx context.Context, _ func(string, *corev1.Node), synced func()) error {
		synced()
		<-ctx.Done()
		return nil
	}
	d := &Server{cfg: cfg}
	s.must(d.openNode())
	d.attachments.Panics.OnPanic = func(subject string, bug error) { s.t.Errorf("%s: %v", subject, bug) }
	opener := s.node.Links()
	interfaces := simInterfaces{opener, s.datapath}
	s.must(d.createCore(datapath{
		links: opener, filters: s.datapath, vswitch: simSwitch{simDatapath: s.datapath, opener: opener}, interfaces: interfaces,
		portLimit: noPortLimit{}, openNetns: openNoNetns, openLink: interfaces.OpenLink,
		uptime: func() time.Duration { return time.Since(s.booted) },
	}))
	o := d.createObservers(observedDatapath{interfaces: soundInterfaces{}, drops: noDrops, learnMACs: learnNoMACs})
	s.must(d.register())
	return simDaemon{d, o}
}

// soundInterfaces is a datapath on which an inspection finds no fault. It has no devices at which KubeVirt's bridge could be looked for.
type soundInterfaces struct{}

func (soundInterfaces) IsPlugged(state.Attachment) bool                               { return false }
func (soundInterfaces) CheckCarrier(state.Attachment) error                           { return nil }
func (soundInterfaces) CheckLinks(state.Attachment, dhcp.Lease) error                 { return nil }
func (soundInterfaces) CheckPort(context.Context, state.Attachment, dhcp.Lease) error { return nil }
func (soundInterfaces) CheckBridge(context.Context, string) error                     { return nil }

// noDrops is a datapath that drops nothing.
var noDrops = drops.Datapath{
	Sample: func(ctx context.Context, _ sampler.Port, _ func(sampler.Sample, bool)) error {
		<-ctx.Done()
		return nil
	},
	TakeFiltered: func(state.Attachment) map[dropreason.Reason]uint64 { return nil },
	CountInbound: func(_ context.Context, macs []net.HardwareAddr) ([]uint64, error) {
		return make([]uint64, len(macs)), nil
	},
	ClusterNetwork: func(state.Attachment, []state.Attachment) ([]netip.Addr, []netip.Prefix, error) { return nil, nil, nil },
}

func learnNoMACs(ctx context.Context, _ string, _ sampler.MACTable, _ func(sampler.MACTable)) error {
	<-ctx.Done()
	return nil
}

// simInterfaces gives the steps of an ADD their link. No interface ever disappears.
type simInterfaces struct {
	links.Opener
	*simDatapath
}

func (simInterfaces) IsPlugged(state.Attachment) bool       { return true }
func (simInterfaces) Exists(state.Attachment) (bool, error) { return true, nil }

func (i simInterfaces) WithLink(_ context.Context, a *state.Add, do func(*dhcp.Link) error) error {
	link, _, err := i.AsWorkload(a.Attachment, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	return do((*dhcp.Link)(link))
}

// simDatapath takes the place of nftables and Open vSwitch. It knows whose rules and ports are lost, by the attachment's key.
type simDatapath struct {
	lostRules, lostPorts sync.Map
	// sandboxes has the pods that get a real ADD, by the path of their network namespace.
	sandboxes sync.Map
}

func (d *simDatapath) NeedsRepair(a state.Attachment) bool {
	_, isLost := d.lostRules.Load(a.Key())
	return isLost
}

func (d *simDatapath) Apply(key string) error {
	d.lostRules.Delete(key)
	return nil
}

func (d *simDatapath) hasPort(a state.Attachment) bool {
	_, isLost := d.lostPorts.Load(a.Key())
	return !isLost
}

func (d *simDatapath) SyncPort(_ context.Context, a state.Attachment, want func() (vswitch.WantedPort, bool)) error {
	if d.hasPort(a) {
		return nil
	}
	if wanted, _ := want(); !wanted.MayRestore {
		return vswitch.ErrPortLost
	}
	d.lostPorts.Delete(a.Key())
	return nil
}

func (*simDatapath) Failure(string) error                                     { return nil }
func (*simDatapath) TakeFailure(string) error                                 { return nil }
func (*simDatapath) FlushLearnedMACs(state.Segment)                           {}
func (*simDatapath) FlushConnections(context.Context, state.Attachment) error { return nil }

func (*simDatapath) RecoverRecords(context.Context, *state.Store, func(state.Attachment) error) error {
	return nil
}
