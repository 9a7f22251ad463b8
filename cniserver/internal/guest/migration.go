// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// announceTimeout bounds the announcement of a guest to the physical network. OVN has to enable the port first.
const announceTimeout = 5 * time.Second

// OnPodUpdate passes changes of a pod's object to the ports of its guest: that the pod has started, that the guest has
// migrated there, and which addresses the controller has learned or granted. The arrival is recorded either by KubeVirt or by this
// node's daemon. Learned addresses are used only on networks where guests may choose their addresses.
func (g *Tracker) OnPodUpdate(pod *corev1.Pod) {
	if podnet.VMName(pod) == "" {
		return
	}
	networks, _ := g.pods.Annotation().Networks(pod) // unreadable networks count as none
	arrived := podnet.LauncherOf(pod, networks).Arrived
	absent := g.pods.GuestAbsent(pod)
	for _, a := range g.attachments.OfPod(pod) {
		key := a.Key()
		if arrived {
			g.ports.onGuestArrived(key)
		}
		if !absent {
			g.ports.onGuestPresent(key)
		}
		e, _, _ := networks.Entry(a.NADKey)                // an unreadable entry has no address
		if e.MAC.String() == a.MAC && e.DHCP.State != "" { // without a state, the entry is older than what the ADD has read
			g.ports.onEntry(key, e)
			g.stations.onEntry(key, e)
		}
		if a.Watched == nil {
			continue
		}
		if lease := podapi.LearnedLease(a, e); lease != nil && a.Watched.State.Chooses {
			g.ports.onAddressLearned(key, *lease)
		}
	}
}

// watchWithoutAddressTracking watches the port of a pod, or of a guest whose address the node doesn't track. If that
// guest is going to migrate here, the node still watches for its arrival, because KubeVirt can mark the pod more than a
// minute late.
func (g *Tracker) watchWithoutAddressTracking(a state.Attachment) error {
	if a.SourceVM == "" || a.HasVF() {
		return g.watchForVRRPMACs(a)
	}
	port := watcher.Port{Key: a.Key(), Interface: a.HostIfName, MAC: a.HardwareAddr(), FurtherMACs: a.VirtualMACs()}
	return g.ports.watch(port, state.GuestPort{State: watcher.NewState(g.keeper.Now()), Awaited: true}, nil)
}

// publishMigrationArrival writes into the annotation that a guest has migrated to an attachment, so that the
// controller enables the port. It then tracks the guest's address, starting from the state in the annotation. On a
// network with "learn: off" it stops watching the port instead.
func (g *Tracker) publishMigrationArrival(ctx context.Context, key string) error {
	a, ok := g.attachments.Get(key)
	if !ok || a.State == state.Leaving {
		return nil
	}
	if a.State != state.Live && a.Watched == nil {
		return fmt.Errorf("the ADD of pod %s/%s is in progress", a.Namespace, a.Pod)
	}
	var entry podnet.Entry
	err := g.pods.Annotate(ctx, a, func(old string) (_ string, err error) {
		if g.attachments.IsRemoved(key) || g.attachments.IsReplaced(a) {
			return "", state.ErrSuperseded
		}
		entry, ok, err = podnet.EntryIn(old, a.NADKey)
		if !ok || err != nil {
			if a.Watched == nil {
				return "", errors.New("the attachment's entry is missing from the annotation, and has not been restored yet")
			}
			entry = g.pods.WithWallClock(a.WithIPv6(podapi.GuestEntry(a, a.Watched.State.Published)))
		}
		migration := podnet.Migration{Arrived: true}
		if entry.Migration != nil {
			migration.YieldedTo = entry.Migration.YieldedTo
		}
		entry.Migration = &migration
		return g.pods.Annotation().WithEntry(old, a.NADKey, entry)
	})
	if errors.Is(err, state.ErrSuperseded) || apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("record that virtual machine %s has migrated to pod %s/%s: %w", a.VM, a.Namespace, a.Pod, err)
	}
	if a.Watched == nil {
		g.ports.stopWatching(key)
		return g.watchForVRRPMACs(a)
	}
	port := podapi.MigratedState(g.keeper.Now(), a.HardwareAddr(), entry, g.keeper.FromWallClock)
	port.Chooses = a.Watched.State.Chooses
	port.Unseen = a.HasVF()
	port.StaticOnly = a.StaticOnly
	if !a.GuestSetsIPv4() {
		port = withoutAddressLearning(port)
	}
	if err := g.inheritStations(ctx, a, entry); err != nil {
		return err
	}
	g.ipv6.InheritAddresses(a, entry)
	g.ports.resumeAfterMigration(key, port)
	return nil
}

// announceMigratedGuest makes the physical network learn that a guest is on this node now. This node doesn't know the
// address of a guest from another cluster. For such a guest it calls findMigratedGuestLease, whose DHCP messages also
// show the switches the new location.
func (g *Tracker) announceMigratedGuest(ctx context.Context, key string, port watcher.State) error {
	a, ok := g.attachments.Get(key)
	if !ok || a.State == state.Leaving || a.HasVF() {
		return nil // a guest with a virtual function announces itself
	}
	if adopted, ok := state.AdoptedIPv4(a.Adoption); ok && !port.Lease.Addr.IsValid() && a.GuestSetsIPv4() {
		g.announceAdopted(ctx, a, adopted)
		return nil
	}
	if !port.Lease.Addr.IsValid() && a.SourceVM != "" && a.GuestAsksServer() {
		return nil // it had no lease in the source either, and QEMU announces its MAC address
	}
	if !port.Lease.Addr.IsValid() && a.AddressKind() == state.GuestChosen {
		return nil // no server knows its address, and QEMU announces its MAC address
	}
	ctx, cancel := context.WithTimeout(framebudget.Urgent(a.WithFrameBudget(ctx)), announceTimeout)
	defer cancel()
	link, err := podif.OpenPodEnd(a)
	if err != nil {
		return err
	}
	defer link.Close()
	if !a.HasIPv4() {
		return neigh.AnnounceToRouters(ctx, (*rawlink.Link)(link), a.HardwareAddr())
	}
	if !port.Lease.Addr.IsValid() {
		client, err := leases.NewClientConfig(port.Lease.HardwareAddr, g.guestHostName(ctx, a), a.IPAM)
		if err == nil && a.OVNAnswersGuest() {
			return g.reacquireGuestLease(ctx, key, client)
		}
		if err == nil {
			err = findMigratedGuestLease(ctx, link, client, a.HostIfName)
		}
		return err
	}
	own := netip.IPv4Unspecified() // so that the ARP isn't mistaken for the guest's own use of the address
	if port.Phase == podnet.StateBound {
		own = port.Lease.Addr.Addr()
	}
	return dhcp.Announce(ctx, link, port.Lease, own)
}

// reacquireGuestLease gets the lease of a migrated guest whose DHCP requests OVN answers. It holds the attachment's
// lock, so that a DEL either comes first and no lease is requested, or comes afterwards and releases the lease.
func (g *Tracker) reacquireGuestLease(ctx context.Context, key string, client dhcp.Config) error {
	return g.attachments.WithLock(ctx, key, announceTimeout, func(ctx context.Context, a state.Attachment) error {
		if a.State != state.Live || g.attachments.IsReplaced(a) {
			return nil
		}
		return g.leases.Reacquire(ctx, a, client)
	})
}

// guestHostName returns the guest's host name. If the pod can't be read, it returns the default that follows from the VM's
// name.
func (g *Tracker) guestHostName(ctx context.Context, a state.Attachment) string {
	pod, err := g.pods.PodOf(ctx, a)
	if err != nil || pod == nil {
		pod = &corev1.Pod{}
	}
	return leases.HostName(pod, a.VM)
}

// errNotGuestAddress reports that a guest which has migrated here doesn't have the address that a server offers.
var errNotGuestAddress = errors.New("the guest doesn't answer ARP for it")

// findMigratedGuestLease asks the DHCP server, on behalf of a migrated guest, for the lease that the guest already has.
// The watcher sees the reply. The server may know the lease by the MAC address, or by the client identifier that an ADD
// uses. The lease belongs to the guest if the guest answers an ARP request for its address. That request is sent on host, the
// node's end of the port. The server gives the guest no address of another client, whatever the guest claims.
func findMigratedGuestLease(ctx context.Context, link *dhcp.Link, client dhcp.Config, host string) error {
	toGuest, err := rawlink.Open("", host, rawlink.Options{})
	if err != nil {
		return err
	}
	defer toGuest.Close()
	client.Selected = func(offer dhcp.Lease) error {
		_, err := neigh.Resolve(framebudget.Local(ctx), toGuest, toGuest.HardwareAddr(), offer.Addr.Addr())
		if errors.Is(err, neigh.ErrSilent) {
			return errNotGuestAddress
		}
		return err
	}
	byMAC := client
	byMAC.ClientID = []byte{}
	_, err = dhcp.Acquire(ctx, link, byMAC)
	if errors.Is(err, errNotGuestAddress) {
		_, err = dhcp.Acquire(ctx, link, client)
	}
	return err
}
