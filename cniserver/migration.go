// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// announceTimeout bounds the announcement of a guest to the physical network. OVN has to enable the port first.
const announceTimeout = 5 * time.Second

// look tells the ports of a pod's guest what others have written on the pod: that the guest has migrated there, and
// which addresses the controller has learned. The former is from KubeVirt, or from this node's daemon. The latter
// counts only on networks where guests may choose their addresses.
func (g *guests) look(pod *corev1.Pod) {
	if podnet.VMName(pod) == "" {
		return
	}
	networks, _ := g.pods.annotation.Networks(pod) // unreadable networks count as none
	arrived := podnet.LauncherOf(pod, networks).Arrived
	for key, a := range g.attachments.All() {
		if a.UID != podnet.UID(pod) || a.Watched == nil {
			continue
		}
		if arrived && a.Watched.Awaited {
			g.ports.arrived(key)
		}
		e, _, _ := networks.Entry(a.NADKey) // an unreadable entry has no address
		if lease := a.learnedLease(e); lease != nil && a.Watched.State.Chooses {
			g.ports.learned(key, *lease)
		}
	}
}

// tellArrived writes into the annotation that a guest has migrated to an attachment, so that the
// controller enables the port. It then follows the guest from the state in the annotation.
func (g *guests) tellArrived(ctx context.Context, key string) error {
	a, ok := g.attachments.Get(key)
	if !ok || a.State == stateLeaving {
		return nil
	}
	if a.Watched == nil {
		return fmt.Errorf("the ADD of pod %s/%s is under way", a.Namespace, a.Pod)
	}
	var entry podnet.Entry
	err := g.pods.AnnotatePod(ctx, a.Namespace, a.Pod, a.UID, g.pods.annotation.String(), func(old string) (_ string, err error) {
		if g.attachments.replaced(a) {
			return "", errSuperseded
		}
		if entry, ok, err = podnet.EntryIn(old, a.NADKey); !ok || err != nil {
			entry = g.pods.readable(a.withIPv6(publicationEntry(a, a.Watched.State.Published)))
		}
		migration := podnet.Migration{Arrived: true}
		if entry.Migration != nil {
			migration.YieldedTo = entry.Migration.YieldedTo
		}
		entry.Migration = &migration
		return g.pods.annotation.WithEntry(old, a.NADKey, entry)
	})
	if errors.Is(err, errSuperseded) || apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("record that virtual machine %s has migrated to pod %s/%s: %w", a.VM, a.Namespace, a.Pod, err)
	}
	state := migratedState(g.keeper.Now(), a.hardwareAddr(), entry, g.keeper.FromWallClock)
	state.Chooses, state.Answered, state.Unseen = a.Watched.State.Chooses, a.Answered, a.Device != nil
	g.ipv6.inherit(a, entry)
	g.ports.resume(key, state)
	return nil
}

// announce makes the physical network learn that a guest is on this node now. Nobody here knows the
// address of a guest from another cluster. For such a guest it calls findLease: the network learns
// from that, too.
func (g *guests) announce(ctx context.Context, key string, state watcher.State) error {
	a, ok := g.attachments.Get(key)
	if !ok || a.State == stateLeaving || a.Device != nil {
		return nil // a guest with a device announces itself
	}
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	link, err := openPodEnd(a)
	if err != nil {
		return err
	}
	defer link.Close()
	if !state.Lease.Addr.IsValid() {
		client, err := clientOf(state.Lease.HardwareAddr, hostNameOf(&corev1.Pod{}, a.VM), a.IPAM)
		if err == nil && a.Answered {
			return g.takeUp(ctx, a, client)
		}
		if err == nil {
			err = findLease(ctx, link, client, a.HostIfName)
		}
		return err
	}
	own := netip.IPv4Unspecified() // so that nobody takes it for the guest's own claim
	if state.Phase == podnet.StateBound {
		own = state.Lease.Addr.Addr()
	}
	return dhcp.Announce(ctx, link, state.Lease, own)
}

// errNotGuests is the error that a guest which has migrated here doesn't have the address that a server offers.
var errNotGuests = errors.New("the guest doesn't answer ARP for it")

// findLease asks the DHCP server, in the guest's name, for the lease that a guest has brought along. The
// watcher sees the answer. The server may know the lease by the MAC address, or by the same client
// identifier as an ADD's. It is the guest's if the guest answers ARP for the address, which is asked at
// host, the node's end of the port. The server gives the guest no address of another client, whatever the
// guest claims.
func findLease(ctx context.Context, link *dhcp.Link, client dhcp.Config, host string) error {
	toGuest, err := dhcp.OpenLink("", host)
	if err != nil {
		return err
	}
	defer toGuest.Close()
	client.Selected = func(offer dhcp.Lease) error {
		_, err := dhcp.Resolve(ctx, toGuest, toGuest.HardwareAddr(), offer.Addr.Addr())
		if errors.Is(err, dhcp.ErrSilent) {
			return errNotGuests
		}
		return err
	}
	byMAC := client
	byMAC.ClientID = []byte{}
	if _, err = dhcp.Acquire(ctx, link, byMAC); errors.Is(err, errNotGuests) {
		_, err = dhcp.Acquire(ctx, link, client)
	}
	return err
}

// openPodEnd opens the pod's end of an attachment's veth pair, to speak there as the guest.
func openPodEnd(a attachment) (*dhcp.Link, error) {
	ifname, err := podEnd(a)
	if err != nil {
		return nil, err
	}
	return dhcp.OpenLink(a.Netns, ifname)
}

// podEnd returns the present name of the pod's end of an attachment's veth pair: a virtual
// machine's runtime may rename it.
func podEnd(a attachment) (string, error) {
	host, err := netlink.LinkByName(a.HostIfName)
	if err != nil {
		return "", fmt.Errorf("interface %s: %w", a.HostIfName, err)
	}
	netns, err := openNetns(a.Netns)
	if err != nil {
		return "", err
	}
	defer netns.Close()
	link, err := netns.LinkByIndex(host.Attrs().ParentIndex)
	if err != nil {
		return "", fmt.Errorf("find the other end of interface %s: %w", a.HostIfName, err)
	}
	return link.Attrs().Name, nil
}
