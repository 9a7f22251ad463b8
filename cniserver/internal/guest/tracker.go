// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/forwarding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Tracker tracks the addresses of the guests of virtual machines. It updates the pod's
// annotation and Open vSwitch from what is seen at their ports.
type Tracker struct {
	ports       *guestPorts
	stations    *stationPorts
	attachments *state.Store
	pods        *podapi.Writer
	vswitch     *vswitch.Switch
	releaser    *leases.Releaser
	keeper      *dhcp.Keeper
	ipv6        *ipv6.Guests
	leases      *leases.Manager
	guard       *podif.Guard
	forwarding  *forwarding.Monitor
	macChecker  *leases.MACChecker
	log         *slog.Logger
}

// Config is what a Tracker needs.
type Config struct {
	Attachments *state.Store
	Pods        *podapi.Writer
	Switch      *vswitch.Switch
	// OVNVersion returns the version of the node's ovn-controller, or "" if it isn't known.
	OVNVersion func() string
	// Keeper holds the DHCPv4 leases.
	Keeper   *dhcp.Keeper
	Leases   *leases.Manager
	Releaser *leases.Releaser
	IPv6     *ipv6.Guests
	Guard    *podif.Guard
	// Forwarding is told of the packets that guests and pods forward without a grant.
	Forwarding *forwarding.Monitor
	MACChecker *leases.MACChecker
	Log        *slog.Logger
}

// NewTracker returns a Tracker that watches no port yet.
func NewTracker(cfg Config) *Tracker {
	g := &Tracker{
		attachments: cfg.Attachments,
		pods:        cfg.Pods,
		vswitch:     cfg.Switch,
		releaser:    cfg.Releaser,
		keeper:      cfg.Keeper,
		ipv6:        cfg.IPv6,
		leases:      cfg.Leases,
		guard:       cfg.Guard,
		macChecker:  cfg.MACChecker,
		forwarding:  cfg.Forwarding,
		log:         cfg.Log,
	}
	g.ports = newGuestPorts(cfg.Log, cfg.Keeper.Now, g.runTask, cfg.IPv6.Observe)
	g.ports.forwarded = cfg.Forwarding.NoteSent
	g.ports.ovnVersion = cfg.OVNVersion
	g.stations = newStationPorts(g.ports.watcher, cfg.Keeper.Now, cfg.Log)
	g.ports.interceptForStations = g.stations.intercept
	return g
}

// Run listens at the ports and acts on what it sees, until ctx ends.
func (g *Tracker) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return g.ports.watcher.Run(ctx) })
	group.Go(func() error { return g.ports.run(ctx) })
	group.Go(func() error { return g.runAdoption(ctx) })
	group.Go(func() error { return g.stations.watcher.Run(ctx) })
	group.Go(func() error { return g.runStations(ctx) })
	return group.Wait()
}

// Track begins to watch the port of a guest. Until now the ADD's own DHCP client has used the port on behalf of the
// guest. A guest that will migrate here is tracked after its arrival.
func (g *Tracker) Track(ctx context.Context, a *state.Add) error {
	if !a.IsVM() || !a.WatchesPort() {
		return g.watchWithoutAddressTracking(a.Attachment)
	}
	port, events := initialPortState(g.keeper.Now(), a)
	for _, e := range events {
		g.recordEvent(ctx, a.Attachment, e)
	}
	a.Watched = &state.GuestPort{State: port, Awaited: a.Guest.Migrating, AllowDHCPServer: a.Conf.AllowDHCPServer}
	return g.Resume(a.Attachment)
}

// initialPortState returns the state in which an ADD leaves the port of a guest, and the Events to report.
func initialPortState(now time.Time, a *state.Add) (watcher.State, []watcher.Event) {
	mayChoose := a.Conf.Learn == podnet.LearnAll
	switch {
	case !a.HasIPv4():
		// Port security is never relaxed for an IPv4 address, whatever the guest sends by DHCPv4 or ARP.
		return withoutAddressLearning(watcher.Migrated(now, podnet.StateBound, dhcp.Lease{HardwareAddr: a.HardwareAddr()})), nil
	case a.Guest.Migrating:
		port := a.MigratedState
		port.Chooses = mayChoose
		return port, nil
	case !a.GuestSetsIPv4():
		return withoutAddressLearning(watcher.NewState(now)), nil
	case a.NeedsNoLease(a.Lease):
		port := watcher.Migrated(now, podnet.StateBound, a.Lease)
		port.HasAdopted = true
		port.Absent = a.Guest.Absent
		port.Chooses = mayChoose
		return port, nil
	case a.Offline, !a.LeasesIPv4():
		// As after a migration, a lease is the guest's own, and the node must not release it.
		port := watcher.Migrated(now, podnet.StateOpen, a.Lease)
		port.Absent = a.Guest.Absent
		port.Chooses = mayChoose
		return port, nil
	}
	port := watcher.NewState(now)
	port.Absent = a.Guest.Absent
	port.Chooses = mayChoose
	port, effects := port.Next(now, watcher.Probed{Lease: a.Lease})
	return port, effects.Events // the ADD itself publishes the address
}

// withoutAddressLearning returns a state in which the watcher takes no IPv4 address from the guest's frames, and only
// reports forbidden or excessive traffic. The flag for that is called Answered, because it was first used for guests
// whose DHCP requests OVN answers.
func withoutAddressLearning(port watcher.State) watcher.State {
	port.Answered = true
	return port
}

// Forget stops watching an attachment's port.
func (g *Tracker) Forget(_ context.Context, a state.Attachment) error {
	g.ports.stopWatching(a.Key())
	g.stations.forget(a.Key())
	return nil
}

// Resume watches an attachment's port, from the state in a.Watched if it has one.
func (g *Tracker) Resume(a state.Attachment) error {
	if a.Watched == nil {
		return g.watchWithoutAddressTracking(a)
	}
	w := *a.Watched
	w.State.Unseen = a.HasVF()
	w.State.StaticOnly = a.StaticOnly
	adoption := newPortAdoption(g.keeper.Now(), a, func() netip.Addr { return g.answeredAddr(a.Key()) })
	port := watcher.Port{Key: a.Key(), Interface: a.HostIfName, MAC: a.HardwareAddr(), FurtherMACs: a.VirtualMACs(), IPv6: a.IPv6 != nil}
	port.Sources = g.sourcesOf(a.Key())
	port.HearsClients = a.MaxStations() > 0
	if err := g.ports.watch(port, w, adoption, a.Static.VirtualIPs()...); err != nil {
		return err
	}
	if !w.Awaited {
		g.stations.follow(a, false)
	}
	return nil
}

// sourcesOf returns the watcher.Port.Sources of an attachment.
func (g *Tracker) sourcesOf(key string) func() []netip.Prefix {
	return func() []netip.Prefix { return g.forwarding.Sources(key) }
}

// ResumeAll resumes watching the ports that the daemon watched before its restart.
func (g *Tracker) ResumeAll() {
	for key, a := range g.attachments.All() {
		if a.State != state.Live {
			continue
		}
		if err := g.Resume(a); err != nil {
			g.log.Warn("can't watch a guest's port; changes of the guest's address won't be noticed", "pod", a.Namespace+"/"+a.Pod, "key", key, "err", err)
		}
	}
}

// runTask runs a task for a guest's port, unless the attachment is gone or is being torn down.
func (g *Tracker) runTask(ctx context.Context, key string, t portTask) (left portTask, err error) {
	if t.claim != nil {
		return portTask{}, g.checkAddressClaim(ctx, key, *t.claim)
	}
	if t.arrived { // the guest is unreachable until the annotation records its arrival
		if err := g.publishMigrationArrival(ctx, key); err != nil {
			return t, err
		}
		return portTask{}, nil
	}
	if t.dhcpMessage != nil {
		if err := g.handleGuestDHCP(ctx, key, t.dhcpMessage); err != nil {
			g.log.Warn("can't act on a guest's DHCP message to OVN", "key", key, "err", err)
		}
		t.dhcpMessage = nil
		if !t.changed && !t.isUrgent() {
			return portTask{}, nil
		}
	}
	if t.announce {
		if err := g.announceMigratedGuest(ctx, key, t.state); err != nil && !t.state.Lease.Addr.IsValid() && !g.isIPv6Only(key) {
			return t, err // without an address the guest has no network
		} else if err != nil {
			g.log.Warn("can't confirm that the physical network knows a migrated guest's new location", "key", key, "err", err)
		}
	}
	a, ok, err := g.savePortState(ctx, key, t)
	if err != nil {
		return t, err
	}
	if !ok {
		return portTask{}, nil
	}
	if t.announce && !a.LeasesIPv4() { // without a DHCPv4 lease, nothing else would update the addresses that the ADD wrote to Open vSwitch
		if err := g.leases.SyncPort(ctx, a); err != nil {
			return t, err
		}
	}
	left = portTask{publish: t.publish, unused: t.unused}
	if err := g.reportPortState(ctx, a, t); err != nil {
		return left, err
	}
	if t.publish {
		left.publish, left.changed = false, true // so that the record says that it is published
	}
	if t.unused != nil {
		if err := g.releaseUnusedLease(ctx, key, *t.unused); err != nil {
			return left, err
		}
		left.unused = nil
	}
	return left, nil
}

func (g *Tracker) isIPv6Only(key string) bool {
	a, _ := g.attachments.Get(key)
	return !a.HasIPv4()
}

// savePortState writes a task's state into the attachment's record, and returns
// the attachment. ok is false if there is nothing to do for it any more.
func (g *Tracker) savePortState(ctx context.Context, key string, t portTask) (a state.Attachment, ok bool, err error) {
	// While an ADD is under way, only the ADD writes the record.
	unlock, err := g.attachments.Lock(ctx, key, nil)
	if err != nil {
		return a, false, fmt.Errorf("%w: %w", state.ErrBusy, err)
	}
	defer unlock()
	if err := ctx.Err(); err != nil {
		return a, false, err // the record may be that of a new ADD by now
	}
	a, ok = g.attachments.Get(key)
	if !ok || a.State != state.Live {
		return a, false, nil
	}
	if a.Watched == nil || !t.changed && !t.isUrgent() {
		return a, true, nil
	}
	g.pods.WarnLargeMTU(ctx, a, a.Watched.State.Lease, t.state.Lease)
	g.pods.WarnIgnoredOptions(ctx, a, a.Watched.State.Lease, t.state.Lease)
	arriving := a.AwaitsMigration()
	if arriving && a.IPv6 != nil { // the migrated guest has kept its IPv6 addresses
		a.IPv6 = g.ipv6.CurrentAddresses(a, g.keeper.Now())
	}
	a.Watched = &state.GuestPort{State: t.state, Unpublished: t.publish, Unused: t.unused, AllowDHCPServer: a.Watched.AllowDHCPServer}
	if arriving && a.OVNAnswersGuest() {
		if err := g.attachments.Put(key, a); err != nil {
			return a, false, fmt.Errorf("take over the lease of a guest that has migrated here: %w", err)
		}
	} else if _, err := g.attachments.Keep(key, a); err != nil {
		// The disk may be full, for example. The daemon still tracks the guest's address.
		g.log.Warn("can't write the record of a guest's port; keeping it in memory", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
	return a, true, nil
}

func (g *Tracker) recordEvent(ctx context.Context, a state.Attachment, e watcher.Event) {
	g.recordEventAbout(ctx, a, "", e)
}

// recordEventAbout creates an Event about a further MAC address behind a guest's NIC; "" for none.
func (g *Tracker) recordEventAbout(ctx context.Context, a state.Attachment, mac string, e watcher.Event) {
	kind := corev1.EventTypeNormal
	if e.Warning {
		kind = corev1.EventTypeWarning
	}
	g.pods.EventAboutMAC(ctx, a, mac, kind, e.Reason, fmt.Sprintf("network %s: %s", a.Network, e.Message))
}

// reportPortState makes a task's writes to the annotation, the Events and Open vSwitch, in this order. The guest waits only
// for the annotation. The Events are created even if that write fails, because a retry doesn't repeat them.
func (g *Tracker) reportPortState(ctx context.Context, a state.Attachment, t portTask) (err error) {
	published := false
	if t.publish {
		published, err = g.publishPortState(ctx, a, t.state.Published)
	}
	for _, event := range t.events {
		g.recordEvent(ctx, a, event)
	}
	if !published {
		return err
	}
	return g.vswitch.SyncAddresses(ctx, g.attachments, a, t.state.Published.Addr)
}

// publishPortState writes the state of a guest's port into the annotation, and reports whether the annotation has it
// now. If the controller has learned another address meanwhile, the port gets that instead, unless the guest's current
// address is already confirmed.
func (g *Tracker) publishPortState(ctx context.Context, a state.Attachment, p watcher.Publication) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	learns := a.MayLearnAddress()
	var learned *dhcp.Lease
	err := g.pods.Annotate(ctx, a, func(old string) (string, error) {
		learned = nil
		now, ok := g.attachments.Get(a.Key())
		if !ok || now.State != state.Live || g.attachments.IsReplaced(a) {
			return "", state.ErrSuperseded
		}
		if e, _, err := podnet.EntryIn(old, a.NADKey); err == nil && learns {
			learned = podapi.LearnedLease(a, e)
			if learned != nil && learned.Addr.Addr() != p.Addr.Addr() {
				return old, nil
			}
			learned = nil
		}
		e := now.WithIPv6(podapi.GuestEntry(a, p))
		e.Claims = now.Claims
		e.Stations = g.pods.StationsOf(now)
		return g.pods.Annotation().WithEntry(old, a.NADKey, g.pods.WithWallClock(e))
	})
	switch {
	case errors.Is(err, state.ErrSuperseded), apierrors.IsNotFound(err):
		return false, nil
	case err != nil:
		return false, err
	case learned != nil:
		g.ports.onAddressLearned(a.Key(), *learned)
		return false, nil
	}
	return true, nil
}

// releaseUnusedLease releases the lease that an ADD got for a guest which has another one now. The RELEASE is sent from the
// bridge: port security restricts the guest's port to the other address, and the watcher would mistake frames sent
// there for the guest's.
func (g *Tracker) releaseUnusedLease(ctx context.Context, key string, unused dhcp.Lease) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unlock, err := g.attachments.Lock(ctx, key, func(error) { cancel() })
	if err != nil {
		return err
	}
	defer unlock()
	a, ok := g.attachments.Get(key)
	if !ok || a.State != state.Live || a.Watched == nil {
		return nil // the teardown of the attachment releases the lease
	}
	done := *a.Watched
	done.Unused = nil
	a.Watched = &state.GuestPort{State: done.State, Unused: &unused} // the record may lack Unused
	by, err := g.releaser.SuccessorsOf(ctx, a, unused)
	if err != nil {
		return err
	}
	if dhcp.Releasable(g.keeper.Now(), unused, by) {
		if err := g.releaser.ReleaseFromBridge(ctx, key, a, unused); err != nil {
			return fmt.Errorf("release %s, which the guest doesn't use: %w", unused.Addr.Addr(), err)
		}
	}
	a.Watched = &done
	// The keeper still has a record of the lease, from the ADD.
	return errors.Join(g.attachments.Put(key, a), g.keeper.Forget(ctx, key))
}
