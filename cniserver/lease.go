// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// leases gets, keeps and releases the leases of attachments.
type leases struct {
	keeper *dhcp.Keeper
	// keeper6 has the DHCPv6 leases. With a keeper for each family, silent servers of one don't
	// hold up the other, and an older daemon without IPv6 can read all records that it finds.
	keeper6     *dhcp.Keeper
	attachments *attachments
	pods        Pods
	annotation  podnet.AnnotationKey
	devices     *vfio.Handoffs
	// plugin gets the leases of pods instead of keeper, if its path is set.
	plugin *dhcpPlugin
	// takeUp is guests.takeUp.
	takeUp func(context.Context, attachment, dhcp.Config) error
	// probe is Config.Probe.
	probe bool
}

// acquire gets a lease for the pod's interface, which the keeper then keeps. For a guest it may
// only find out the guest's address: see addressSource.
func (l *leases) acquire(ctx context.Context, a *adding) error {
	switch {
	case a.address == discovered:
		return l.discover(ctx, a)
	case a.address == answered:
		return l.keepForGuest(ctx, a)
	case a.address == inherited:
		if err := inherit(a, l.keeper.Now(), l.keeper.FromWallClock); err != nil || !a.passed() {
			return err
		}
		return l.devices.Assign(ctx, a.Device.PCI, a.mac)
	case l.plugin.path != "":
		return l.plugin.acquire(ctx, a)
	}
	cfg, err := clientConfig(a)
	if err != nil {
		return err
	}
	cfg.Probe = l.probe
	if !a.lease.Addr.IsValid() {
		cfg.RequestedAddr = l.former(ctx, a)
	}
	cfg.Selected = func(dhcp.Lease) error { return fault("offer selected") }
	a.lease, err = l.keeper.Acquire(ctx, a.key(), dhcp.Client{Netns: a.Netns, IfName: a.IfName, Config: cfg})
	if err != nil {
		return fmt.Errorf("DHCP on %s: %w", segment{a.PhysicalNetwork, a.VLAN}, err)
	}
	return nil
}

// former returns the address that the pod had before, maybe on another node; the zero Addr if there
// is none. The controller writes it into the annotation before it creates the logical port.
func (l *leases) former(ctx context.Context, a *adding) (former netip.Addr) {
	pod, err := l.pods.GetPod(ctx, a.Namespace, a.Pod)
	if err != nil {
		return former // any address will do
	}
	e, _, _ := l.annotation.Entry(pod, a.NADKey) // an unreadable entry counts as none
	if last := e.DHCP.Former; dhcp.IsHost(last) {
		former = last
	}
	return former
}

// discover asks the DHCP server for a lease in the guest's name. The guest's own client will get the same lease.
func (l *leases) discover(ctx context.Context, a *adding) error {
	cfg, err := clientConfig(a)
	if err != nil {
		return err
	}
	cfg.Selected = func(dhcp.Lease) error { return fault("offer selected") }
	ask := func(ctx context.Context, netns, ifname string) (err error) {
		a.lease, err = l.keeper.Discover(ctx, a.key(), dhcp.Client{Netns: netns, IfName: ifname, Config: cfg})
		return err
	}
	if a.passed() {
		err = l.devices.Borrow(ctx, a.Device.PCI, a.mac, func(ctx context.Context, netdev string) error { return ask(ctx, "", netdev) })
	} else {
		err = ask(ctx, a.Netns, a.IfName)
	}
	if err != nil {
		return fmt.Errorf("DHCP for virtual machine %s on %s: %w", a.VM, segment{a.PhysicalNetwork, a.VLAN}, err)
	}
	a.Discovered = &a.lease
	return nil
}

// inherit takes the guest's address from the pod that the guest still runs in. A guest from another
// cluster has no address here yet. ours converts wall-clock time to the keeper's clock.
func inherit(a *adding, now time.Time, ours func(time.Time) time.Time) error {
	a.migrated = migratedState(now, a.mac, a.guest.entry, ours)
	a.lease = a.migrated.Lease
	if a.guest.source != "" && !a.lease.Addr.IsValid() {
		return fail(types.ErrTryAgainLater, fmt.Errorf("virtual machine %s is migrating from pod %s, which has no address on network %s yet", a.VM, a.guest.source, a.Network))
	}
	a.Discovered = &a.lease
	return nil
}

// release gives the lease back, unless a successor has it: see releaser. The error is
// dhcp.ErrPending if that can't be done now; the keeper then goes on trying.
func (l *leases) release(ctx context.Context, a attachment) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	var err error
	if a.External != nil {
		l.plugin.release(ctx, a)
	} else {
		err = l.keeper.Release(ctx, a.key())
	}
	err = errors.Join(err, l.keeper6.Release(ctx, a.key()))
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, dhcp.ErrPending) {
		err = fmt.Errorf("%w: %w", dhcp.ErrPending, err)
	}
	return err
}

// releaseUntried is release, but only for leases that no keeper is trying to give back already. Where nothing
// answered, it is better to wait: Open vSwitch may need half a second to use a link that has come up again.
func (l *leases) releaseUntried(ctx context.Context, a attachment) error {
	_, pending := l.keeper.Keys()
	_, pending6 := l.keeper6.Keys()
	if slices.Contains(slices.Concat(pending, pending6), a.key()) {
		return dhcp.ErrPending
	}
	return l.release(ctx, a)
}

// move hands the leases of one attachment to another.
func (l *leases) move(ctx context.Context, from, to string) error {
	return errors.Join(l.keeper.Move(ctx, from, to), l.keeper6.Move(ctx, from, to))
}

// forget drops the leases of an attachment without a RELEASE: somebody else has them now.
func (l *leases) forget(ctx context.Context, key string) error {
	return errors.Join(l.keeper.Forget(ctx, key), l.keeper6.Forget(ctx, key))
}

// has reports whether a keeper has a lease of an attachment, or still has to release one.
func (l *leases) has(key string) bool {
	return slices.Contains(slices.Concat(l.keeper.Keys()), key) || slices.Contains(slices.Concat(l.keeper6.Keys()), key)
}

// releaseTimeout bounds an attempt to release a lease, so that the other undo steps have their time.
const releaseTimeout = 5 * time.Second

// of returns the lease that an attachment has now.
func (l *leases) of(a attachment) (dhcp.Lease, bool) {
	if a.External != nil {
		return a.External.Lease, a.External.Lease.Addr.IsValid()
	}
	if a.Answered && !a.awaited() {
		return l.keeper.Lease(a.key())
	}
	if a.Discovered != nil {
		if w := a.Watched; w != nil && w.State.Lease.Addr.IsValid() && w.State.Lease.Addr != a.Discovered.Addr {
			return w.State.Lease, true
		}
		return *a.Discovered, true
	}
	return l.keeper.Lease(a.key())
}

// on returns the leases that this node's attachments have on a physical network.
func (l *leases) on(on segment) (leases []dhcp.Lease) {
	for _, a := range l.attachments.All() {
		if a.State != stateLive || (segment{a.PhysicalNetwork, a.VLAN}) != on {
			continue
		}
		if lease, ok := l.of(a); ok {
			leases = append(leases, lease)
		}
	}
	return leases
}

// resumeTimeout bounds resume.
const resumeTimeout = 10 * time.Second

// orphaned reports whether a pod has a lease that nobody renews, because the keeper's record could
// not be read. The server would give the address to others.
func (l *leases) orphaned(a attachment) bool {
	return a.State == stateLive && (a.VM == "" || a.Answered && !a.awaited()) && a.External == nil && !l.keeper.Holds(a.key())
}

// resume takes up an orphaned lease again, from the pod's interface, its annotation and the attachment's record.
func (l *leases) resume(ctx context.Context, a attachment) error {
	var addrs []netip.Prefix // of the pod's interface
	if !a.Answered {
		var err error
		if addrs, err = addresses(a); err != nil {
			return err
		}
	}
	told, hostName := podnet.Entry{}, a.Pod
	pod, err := l.pods.GetPod(ctx, a.Namespace, a.Pod)
	if err == nil && podnet.UID(pod) == a.UID {
		hostName = hostNameOf(pod, a.VM)
		told, _, _ = l.annotation.Entry(pod, a.NADKey) // an unreadable entry counts as none
	}
	lease, ok := remembered(addrs, entryLease(told, l.keeper.FromWallClock))
	if !ok && !a.Answered {
		return fmt.Errorf("neither interface %s nor the annotation has an address", a.IfName)
	}
	mac, err := podnet.ParseMAC(a.MAC)
	if err != nil {
		return err
	}
	client, err := clientOf(mac, hostName, a.IPAM)
	if err != nil {
		return err
	}
	client.Probe = l.probe && !a.Answered
	if a.Answered && !ok {
		return l.takeUp(ctx, a, client)
	}
	if a.Answered {
		return l.keeper.Resume(ctx, a.key(), answeredClient(a, client), lease)
	}
	return l.keeper.Resume(ctx, a.key(), dhcp.Client{Netns: a.Netns, IfName: a.IfName, Config: client}, lease)
}

// remembered returns what is known of a lease from the addresses of the pod's interface and from
// the annotation. The annotation counts if the interface has its address, or has none.
func remembered(addrs []netip.Prefix, told dhcp.Lease) (lease dhcp.Lease, ok bool) {
	switch {
	case told.Addr.IsValid() && (len(addrs) == 0 || slices.Contains(addrs, told.Addr)):
		return told, true
	case len(addrs) > 0:
		return dhcp.Lease{Addr: addrs[0]}, true
	}
	return lease, false
}
