// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/hostname"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// sourceTimeout bounds the read of the source pod at an arrival. The guest waits for it unless its port is on standby.
const sourceTimeout = 500 * time.Millisecond

// migration is the part of a guestPort that follows a guest's way to it.
type migration struct {
	// awaited says that the node has not taken the guest over from another pod yet. hasArrived says that it is about to.
	awaited, hasArrived bool
	// mayHaveArrived says that no daemon has watched the port for a while, and that the node has yet to ask whether the guest is there.
	mayHaveArrived bool
	// lastEntry is the latest entry that the node has seen while it awaits the guest, or nil.
	lastEntry *podnet.Entry
	// cancelSwitchover ends the announcements that begin with the arrival. It is nil before that.
	cancelSwitchover context.CancelFunc
	// enabling says that OVN may not have enabled the port yet. It ends with the first round of announcements.
	enabling bool
	// announcing is nil unless the physical network has yet to learn where the guest is.
	announcing *announcing
}

// markGuestArrived records that the guest has migrated to the port. A task that is under way is repeated afterwards.
func (p *guestPort) markGuestArrived() {
	if !p.awaited || p.hasArrived {
		return
	}
	p.hasArrived = true
	p.plan(portTask{arrived: true})
	if p.cancelTask != nil {
		p.cancelTask()
	}
}

// advanceArrivalCheck asks once by ARP whether the guest has arrived while no daemon ran. An idle guest doesn't announce itself
// again, and KubeVirt can mark the pod more than a minute late. A guest that has yet to arrive would find broadcast probes in its
// queue, and could take them for a conflict.
func (g *guestPorts) advanceArrivalCheck(p *guestPort, _ time.Time) time.Time {
	if !p.mayHaveArrived || p.hasArrived || p.lastEntry == nil {
		return time.Time{}
	}
	p.mayHaveArrived = false
	listed := portaddr.OfPort(*p.lastEntry, true).IPv4().Own()
	addrs := listed.Addrs()
	g.start(p, func(ctx context.Context, a state.Attachment) {
		question := probe.GuestQuestion{Path: probe.ByUnicastTo(a, listed), Addrs: addrs, Policy: neigh.GuestStations}
		answers, _ := g.askGuest(ctx, question) // An error leaves no answers.
		if slices.ContainsFunc(addrs, func(addr netip.Addr) bool { return answers[addr] == probe.Yes }) {
			g.finish(p, func(time.Time) { p.markGuestArrived() })
		}
	})
	return time.Time{}
}

// resumeAfterMigration begins to follow the guest and its stations, after the annotation says that they have migrated here.
func (p *guestPort) resumeAfterMigration(now time.Time, own watcher.State, others []state.Station) {
	if p.cancelSwitchover != nil {
		p.cancelSwitchover()
	}
	p.migration = migration{enabling: true, announcing: &announcing{due: now}}
	p.arrived = now
	p.state, _ = guestlease.Next(now, p.state, guestlease.Arrived{State: own})
	p.follow(now, others)
	p.noteGap(now)
}

// takeOverGuest writes into the annotation that a guest has migrated to an attachment, so that the controller gives its
// port the addresses. The port then goes on from the addresses in the annotation.
func (g *Tracker) takeOverGuest(ctx context.Context, a state.Attachment) error {
	if a.State == state.Leaving {
		return nil
	}
	if a.State != state.Live && a.Watched == nil {
		return fmt.Errorf("pod %s/%s is still being attached", a.Namespace, a.Pod)
	}
	// The controller copies what the guest has gained since the ADD, but it may be down or behind.
	limited, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	source, hasSource, err := g.pods.SourceEntry(limited, a)
	if err != nil {
		g.log.Warn("can't read the pod from which a guest has migrated; using the controller's copy of its addresses", "key", a.Key(), "err", err)
	}
	var entry podnet.Entry
	err = g.pods.Annotate(ctx, a, func(old string) (_ string, err error) {
		var ok bool
		entry, ok, err = podnet.EntryIn(old, a.NADKey)
		if !ok || err != nil {
			if a.Watched == nil {
				return "", errors.New("the interface is missing from the pod's annotation, and has not been restored yet")
			}
			entry = g.pods.WithWallClock(a.WithIPv6(podapi.GuestEntry(a, a.Watched.State.Published)))
		}
		entry.Migration = cmp.Or(entry.Migration, &podnet.Migration{})
		if hasSource && !entry.Migration.Arrived {
			entry.FollowLease(source.Entry)
			old, err = withLeaseProblems(old, a.NADKey, source.Problems)
			if err != nil {
				return "", err
			}
		}
		entry.Migration.Arrived = true
		return g.pods.Annotation().WithEntry(old, a.NADKey, entry)
	})
	if errors.Is(err, state.ErrSuperseded) || apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("record that virtual machine %s has migrated to pod %s/%s: %w", a.VM, a.Namespace, a.Pod, err)
	}
	own := podapi.MigratedState(g.keeper.Now(), a.HardwareAddr(), entry, g.keeper.FromWallClock)
	if a.Watched == nil {
		// The lock keeps a DEL from coming first, after which nobody would remove the port.
		return g.attachments.WithLock(ctx, a.Key(), state.WorkTimeout, func(_ context.Context, a state.Attachment) error {
			if a.State != state.Live {
				return nil
			}
			return g.addUnfollowed(a, state.GuestPort{State: own, Unannounced: true})
		})
	}
	if !a.GuestSetsIPv4() {
		own = guestlease.WithoutAddressLearning(own)
	}
	others := podapi.MigratedStations(g.keeper.Now(), entry, a.MaxStations(), g.keeper.FromWallClock)
	g.ipv6.InheritAddresses(a, entry)
	g.ports.update(a.Key(), func(p *guestPort, now time.Time) { p.resumeAfterMigration(now, own, others) })
	return nil
}

// withLeaseProblems adds a source's problems with leases to an entry. This node would need up to hours to find them again.
func withLeaseProblems(annotation, nadKey string, ofSource []entryproblem.Problem) (string, error) {
	if !slices.ContainsFunc(ofSource, leaserules.IsAboutDHCPClient) {
		return annotation, nil
	}
	problems := slices.DeleteFunc(entryproblem.Node.Read(annotation)[nadKey].Problems, leaserules.IsAboutDHCPClient)
	for _, p := range ofSource {
		if leaserules.IsAboutDHCPClient(p) {
			p.Fact.Attachment = nadKey
			problems = append(problems, p)
		}
	}
	return entryproblem.Node.Write(annotation, nadKey, entryproblem.Report{Problems: entryproblem.Trim(problems)})
}

// guestHostName returns the guest's host name. If the pod can't be read, it returns the default that follows from the VM's
// name.
func (g *Tracker) guestHostName(ctx context.Context, a state.Attachment) string {
	pod, err := g.pods.PodOf(ctx, a)
	if err != nil || pod == nil {
		pod = &corev1.Pod{}
	}
	return hostname.Plain(pod, a.VM)
}

// errNotGuestAddress reports that a guest which has migrated here doesn't have the address that a server offers.
var errNotGuestAddress = errors.New("the guest doesn't answer ARP for it")

// findMigratedGuestLease asks the DHCP server, on behalf of a migrated guest, for the lease that the guest already has.
// The watcher sees the reply. The server may know the lease by the MAC address, or by the client identifier that an ADD
// uses. The lease belongs to the guest if the guest answers an ARP request for its address. That request is sent on the
// node's end of the port. The server gives the guest no address of another client, whatever the guest claims.
func (g *Tracker) findMigratedGuestLease(ctx context.Context, a state.Attachment) error {
	client, err := leases.NewClientConfig(a.HardwareAddr(), g.guestHostName(ctx, a), a.IPAM)
	if err != nil {
		return err
	}
	link, _, err := g.links.AsWorkload(a, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	client.Selected = func(offer dhcp.Lease) error {
		addr := offer.Addr.Addr()
		answers, err := g.prober.AskGuest(ctx, probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, Policy: neigh.GuestNIC})
		if err == nil && answers[addr] != probe.Yes {
			return errNotGuestAddress
		}
		return err
	}
	byMAC := client
	byMAC.ClientID = []byte{}
	_, err = dhcp.Acquire(ctx, (*dhcp.Link)(link), byMAC)
	if errors.Is(err, errNotGuestAddress) {
		_, err = dhcp.Acquire(ctx, (*dhcp.Link)(link), client)
	}
	return err
}

// headStart is how long Open vSwitch gets to redirect the flows of a port on standby, before the node records the arrival.
// That write wakes the kubelet, the controllers and OVN's daemons, which would compete with it for the node's processors.
const headStart = 10 * time.Millisecond

// advanceSwitchover starts what a guest needs as soon as it has arrived. None of it uses the API.
func (g *guestPorts) advanceSwitchover(p *guestPort, now time.Time) time.Time {
	if !p.hasArrived || p.cancelSwitchover != nil || p.record.SourceVM == "" {
		return time.Time{}
	}
	g.markOtherPortsArrived(p)
	known, entry := p.snapshot(), p.lastEntry
	p.cancelSwitchover = g.start(p, func(ctx context.Context, a state.Attachment) { g.runner.announceArrival(ctx, a, known, entry) })
	g.start(p, g.runner.endStandby)
	if !p.record.Segment().IsRouted() {
		p.retry = now.Add(headStart)
	}
	return time.Time{}
}

// markOtherPortsArrived tells the other ports of a guest about its arrival. A guest need not announce itself on its tagged VLANs.
func (g *guestPorts) markOtherPortsArrived(p *guestPort) {
	for _, a := range g.attachments.OtherInterfaces(p.record) {
		if other := g.ports[a.Key()]; other != nil && !other.hasArrived {
			other.markGuestArrived()
			g.queue.Add(other.key)
		}
	}
}

// announceArrival announces a guest with the addresses that the node knows already, until takeOverGuest has the final ones.
// QEMU's own announcement is RARP, which port security drops. entry may be nil.
func (g *Tracker) announceArrival(ctx context.Context, a state.Attachment, known snapshot, entry *podnet.Entry) {
	if entry != nil {
		now := g.keeper.Now()
		known.state = podapi.MigratedState(now, a.HardwareAddr(), *entry, g.keeper.FromWallClock)
		known.record.Stations = podapi.MigratedStations(now, *entry, a.MaxStations(), g.keeper.FromWallClock)
		if a.IPv6 != nil {
			a.IPv6 = &state.IPv6{Mode: a.IPv6.Mode, Addrs: entry.IPv6()}
		}
	}
	_, _ = g.announce(ctx, a, announcementRound{snapshot: known}) // the rounds after takeOverGuest report a failure
}

// endStandby clears what is left of a port's time on standby. OVN has tracked only one direction of the connections between
// this node's pods and the guest, and would drop their further packets as invalid.
func (g *Tracker) endStandby(ctx context.Context, a state.Attachment) {
	// The take-over of a guest whose addresses the node doesn't follow replaces its port, which cancels ctx.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), announceTimeout)
	defer cancel()
	hadFilter, err := filter.RemoveStandbyFilter(a)
	if hadFilter || a.AwaitsMigration() { // a guest that the node doesn't follow seems to arrive at each start of the daemon
		err = errors.Join(err, g.flushConnections(ctx, a))
	}
	if err != nil {
		g.log.Warn("can't reset the port of a migrated guest; its connections with pods on this node may stall", "key", a.Key(), "err", err)
	}
}

// flushConnections tries to empty a port's conntrack zone until ctx ends.
func (g *Tracker) flushConnections(ctx context.Context, a state.Attachment) error {
	for {
		err := g.vswitch.FlushConnections(ctx, a)
		if err == nil || backoff.Sleep(ctx, firstRetry) != nil {
			return err
		}
	}
}
