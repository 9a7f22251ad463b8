// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// Manager gets, keeps and releases the leases of attachments.
type Manager struct {
	// Servers says which DHCP servers answer the node.
	Servers *dhcpservers.Table

	keeper *dhcp.Keeper
	// keeper6 holds the DHCPv6 leases. It is separate so that a DHCPv6 server that doesn't answer can't delay DHCPv4.
	// Its records also have a folder of their own, where an older daemon without IPv6 doesn't look.
	keeper6     *dhcp.Keeper
	attachments *state.Store
	pods        *podapi.Writer
	sync        func(ctx context.Context, key string, news portsync.News)
	vswitch     *vswitch.Switch
	interfaces  Interfaces
	handoffs    *vfio.Handoffs
	prober      *probe.Prober
	hooks       *hooks.Add
	// probe enables an ARP probe before a pod uses its address: see Config.Probe.
	probe   bool
	noTests bool
	log     *slog.Logger
	// exchanges paces the DHCP exchanges of pods' ADDs.
	exchanges state.Pacer
	// renewals paces the renewals for guests, each of which needs a port in Open vSwitch.
	renewals state.Pacer

	plainHostNames bool
}

// Config is what a Manager needs.
type Config struct {
	// Keeper holds the DHCPv4 leases, and Keeper6 the DHCPv6 leases. The caller runs them.
	Keeper, Keeper6 *dhcp.Keeper
	Attachments     *state.Store
	Pods            *podapi.Writer
	// Sync is portsync.Syncer.SyncEventually.
	Sync       func(ctx context.Context, key string, news portsync.News)
	Switch     *vswitch.Switch
	Interfaces Interfaces
	Handoffs   *vfio.Handoffs
	Prober     *probe.Prober
	// Hooks may be nil.
	Hooks *hooks.Add
	// Probe makes the DHCP client check by ARP that an address is free before a pod uses it.
	Probe bool
	// PlainHostNames leaves the namespace out of the host names of pods.
	PlainHostNames bool
	// NoTests keeps TestServer from posing as an unknown client on a segment where the node has no VM.
	NoTests bool
	Log     *slog.Logger
}

// NewManager returns a Manager of the leases in cfg's keepers.
func NewManager(cfg Config) *Manager {
	m := &Manager{
		Servers:     dhcpservers.NewTable(cfg.Keeper.Now),
		noTests:     cfg.NoTests,
		keeper:      cfg.Keeper,
		keeper6:     cfg.Keeper6,
		attachments: cfg.Attachments,
		pods:        cfg.Pods,
		sync:        cfg.Sync,
		vswitch:     cfg.Switch,
		interfaces:  cfg.Interfaces,
		handoffs:    cfg.Handoffs,
		prober:      cfg.Prober,
		hooks:       cmp.Or(cfg.Hooks, &hooks.None().Add),
		probe:       cfg.Probe,
		log:         cfg.Log,
		exchanges:   state.Pacer{AtOnce: exchangesAtOnce, LongestTurn: longestExchangeTurn},
		renewals:    state.Pacer{AtOnce: renewalsAtOnce, LongestTurn: longestRenewalTurn},

		plainHostNames: cfg.PlainHostNames,
	}
	m.Servers.AddOwner(m)
	return m
}

// Acquire gets the IPv4 address of an ADD, by the method of its state.AddressKind.
func (m *Manager) Acquire(ctx context.Context, a *state.Add) error {
	source := m.sourceOf(a.PlannedKind())
	if !a.LeasesIPv4() {
		return source.acquire(ctx, a)
	}
	stopTest := m.testServerIfSlow(ctx, a)
	defer stopTest()
	ctx, stopReports := m.reportWhileUnanswered(ctx, a)
	defer stopReports()
	if a.RequiredAddr.IsValid() {
		return m.explainSilence(a, m.acquireRequiredAddr(ctx, a, source))
	}
	return explainMissingIPv4(a, m.explainSilence(a, source.acquire(ctx, a)))
}

// readControllerHints returns what the controller has written into the pod's annotation before it created the logical
// port: the address that the pod had before, maybe on another node, and a VM's stored lease. An ADD that has declined an address gets
// no stored lease, which may be for that address.
func (m *Manager) readControllerHints(ctx context.Context, a *state.Add) podnet.DHCPStatus {
	if !a.IsVM() || a.ReadPod == nil { // the previous step has read a VM's pod
		pod, err := m.pods.GetPod(ctx, a.Namespace, a.Pod)
		if err != nil {
			return podnet.DHCPStatus{} // any address will do
		}
		a.ReadPod = pod
	}
	e, _, _ := m.pods.Annotation().Entry(a.ReadPod, a.NADKey) // an unreadable entry counts as none
	if !dhcp.IsHost(e.DHCP.Former) {
		return podnet.DHCPStatus{}
	}
	if a.Declined.IsValid() {
		e.DHCP.Stored = nil
	}
	return e.DHCP
}

// Release releases an attachment's leases, unless another pod or guest has taken them over: see Releaser. The error is
// dhcp.ErrPending if that can't be done now; the keeper then keeps trying.
func (m *Manager) Release(ctx context.Context, a state.Attachment) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	err := m.sourceOf(a.AddressKind()).release(ctx, a)
	err = errors.Join(err, m.keeper6.Release(ctx, a.Key()))
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, dhcp.ErrPending) {
		err = fmt.Errorf("%w: %w", dhcp.ErrPending, err)
	}
	return err
}

// ReleaseUnlessRetrying is like Release, but only for leases that no keeper is already trying to release. If the last
// attempt got no answer, it is better to wait: Open vSwitch may need half a second to use a link that has come up
// again.
func (m *Manager) ReleaseUnlessRetrying(ctx context.Context, a state.Attachment) error {
	_, pending := m.keeper.Keys()
	_, pending6 := m.keeper6.Keys()
	if slices.Contains(slices.Concat(pending, pending6), a.Key()) {
		return dhcp.ErrPending
	}
	return m.Release(ctx, a)
}

// TakeOver hands the leases of an older attachment to an ADD. A static address is not handed over, since the controller
// has to grant it again. A lease that the ADD has no use for is left to expire, because OVN would drop a RELEASE from
// its address.
func (m *Manager) TakeOver(ctx context.Context, a *state.Add, older state.Attachment) error {
	if a.LeasesIPv4() && older.LeasesIPv4() {
		a.Lease, _ = m.Get(older)
	}
	hand := func(keeper *dhcp.Keeper, leases bool) error {
		if !leases {
			return keeper.Forget(ctx, older.Key())
		}
		return keeper.Move(ctx, older.Key(), a.Key())
	}
	return errors.Join(hand(m.keeper, a.LeasesIPv4()), hand(m.keeper6, !a.Static.IPv6().IsValid()))
}

// Forget drops the leases of an attachment without a RELEASE, because another pod or guest may use them now.
func (m *Manager) Forget(ctx context.Context, key string) error {
	return errors.Join(m.keeper.Forget(ctx, key), m.keeper6.Forget(ctx, key))
}

// Has reports whether a keeper has a lease of an attachment, or still has to release one.
func (m *Manager) Has(key string) bool {
	return slices.Contains(slices.Concat(m.keeper.Keys()), key) || slices.Contains(slices.Concat(m.keeper6.Keys()), key)
}

// HasActiveLease reports whether a keeper holds a lease of an attachment that it is not trying to release.
func (m *Manager) HasActiveLease(key string) bool { return m.keeper.Holds(key) || m.keeper6.Holds(key) }

// releaseTimeout bounds an attempt to release a lease, so that the other undo steps have their time.
const releaseTimeout = 5 * time.Second

// Get returns the IPv4 address and settings that an attachment has now. ok is false if it lacks an address that it
// should have. An attachment without IPv4 lacks nothing, and gets the zero Lease.
func (m *Manager) Get(a state.Attachment) (lease dhcp.Lease, ok bool) {
	return m.sourceOf(a.AddressKind()).current(a)
}

// RenewalError returns an error if the node could not send the last request to renew one of an attachment's leases.
func (m *Manager) RenewalError(a state.Attachment) error {
	if err := cmp.Or(m.keeper.RenewalError(a.Key()), m.keeper6.RenewalError(a.Key())); err != nil {
		return fmt.Errorf("the node can't send the request to renew the lease: %w", err)
	}
	return nil
}

// OnSegment returns the leases that this node's attachments have on a segment.
func (m *Manager) OnSegment(on state.Segment) (leases []dhcp.Lease) {
	for _, a := range m.attachments.All() {
		if a.State != state.Live || a.Segment() != on {
			continue
		}
		if lease, ok := m.Get(a); ok {
			leases = append(leases, lease)
		}
	}
	return leases
}

// HasLeaseWithoutKeeper reports whether a pod has a lease that no keeper renews, because the keeper's record could not be read.
// The server would give the address to others. It is false for a sandbox that a newer one has replaced.
func (m *Manager) HasLeaseWithoutKeeper(a state.Attachment) bool {
	return a.State == state.Live && a.NeedsLeaseKeeper() && !m.keeper.Holds(a.Key()) && !m.attachments.IsReplaced(a)
}

// Resume hands a lease whose stored record was lost back to the lease keeper. It reconstructs the lease from the pod's
// interface, its annotation and the attachment's record.
func (m *Manager) Resume(ctx context.Context, a state.Attachment) error {
	return m.sourceOf(a.AddressKind()).resumeLease(ctx, a)
}

// Now returns the time by the clock of the IPv4 leases.
func (m *Manager) Now() time.Time { return m.keeper.Now() }

// WallClock converts a time of the lease keeper's clock to the wall clock.
func (m *Manager) WallClock(t time.Time) time.Time { return m.keeper.WallClock(t) }
