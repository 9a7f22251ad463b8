// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// guestDHCPSource is the addressSource of state.GuestDHCP.
type guestDHCPSource struct{ baseSource }

func (s guestDHCPSource) acquire(ctx context.Context, a *state.Add) error {
	ofOlderSandbox := a.Lease.Addr.Addr()
	if err := s.m.acquireForGuest(ctx, a, s); err != nil {
		return err
	}
	addr := a.Lease.Addr.Addr()
	a.FirstLease = addr.IsValid() && !a.Offline && addr != a.Former && addr != ofOlderSandbox
	return nil
}

func (s guestDHCPSource) current(a state.Attachment) (dhcp.Lease, bool) {
	return s.m.observedGuestLease(a)
}

// previousLease ignores a lease that was stored with ipam.answer, because it may belong to another DHCP client.
func (s guestDHCPSource) previousLease(a *state.Add, stored *podnet.StoredLease) (dhcp.Lease, bool) {
	if stored == nil || stored.Answer != nil {
		return dhcp.Lease{}, false
	}
	return s.m.leaseFromStored(a, stored), true
}

// minTimeLeftOnPreviousLease is how long a stored lease must still be valid for a VM to start with it. An address that
// the guest has released stays in the annotation for one more minute, so a lease with less time left may be a released one.
func (guestDHCPSource) minTimeLeftOnPreviousLease() time.Duration { return time.Minute }

func (s guestDHCPSource) startWithoutServer(ctx context.Context, a *state.Add) error {
	a.Discovered = &a.Lease
	return s.m.interfaces.AssignMAC(ctx, a)
}

func (guestDHCPSource) describeStartWithoutLease(a *state.Add) string {
	if !a.WatchesPort() {
		return "with learn: off this NIC has no network until the VM is restarted"
	}
	return "its port is open and guarded until the guest has an address"
}

// askServer asks the DHCP server for a lease on behalf of the guest. The guest's own client will get the same lease.
func (s guestDHCPSource) askServer(ctx context.Context, a *state.Add) error {
	cfg, err := clientConfigForGuestDiscovery(a.HWAddr, a.HostName, ResolveIPAM(a.Conf.DHCP, a.Args), a.Conf.DHCP.GuestClientID)
	if err != nil {
		return err
	}
	cfg.RequiredAddr = a.RequiredAddr
	if asGuest, ok := lastClientOfGuest(a, cfg); ok {
		limited, cancel := framebudget.WithTimeout(ctx, min(lastClientWait, serverTimeout(ctx)))
		defer cancel()
		offered, err := s.askAs(limited, a, asGuest)
		if err != nil && offered == a.Former && limited.Err() != nil && ctx.Err() == nil {
			// The server knows the guest, and only the node or the network is slow. Another identity would get a second lease.
			_, err = s.askAs(ctx, a, asGuest)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	cfg.Options = overlaid(dhcpidentity.Classes(a.FormerIdentity), cfg.Options)
	_, err = s.askAs(ctx, a, cfg)
	return err
}

// lastClientWait is how long an ADD waits for an offer to lastClientOfGuest. A server may ping the address for three seconds.
const lastClientWait = 4 * time.Second

// lastClientOfGuest returns a client with the guest's last identity, unless the network prescribes an identifier. usual is the
// client of a first start. The guest may have sent another client's identifier, so the result takes only the guest's own address.
func lastClientOfGuest(a *state.Add, usual dhcp.Config) (cfg dhcp.Config, ok bool) {
	isPrescribed := usual.Fallback == nil
	if a.FormerIdentity == "" || !a.Former.IsValid() || isPrescribed || cmp.Or(a.RequiredAddr, a.Former) != a.Former {
		return cfg, false
	}
	cfg = clientWithIdentity(a.HWAddr, a.FormerIdentity)
	cfg.HostName = cmp.Or(usual.HostName, cfg.HostName)
	cfg.Options = overlaid(cfg.Options, usual.Options)
	cfg.Request = usual.Request
	cfg.RequiredAddr = a.Former
	return cfg, true
}

// overlaid adds the options of ipam.provide to those of a guest, and returns these.
func overlaid(ofGuest, provided map[uint8][]byte) map[uint8][]byte {
	maps.Copy(ofGuest, provided)
	return ofGuest
}

// askAs is askServer for one client. Even with an error, it returns the address of the last offer that the client has selected.
func (s guestDHCPSource) askAs(ctx context.Context, a *state.Add, cfg dhcp.Config) (offered netip.Addr, err error) {
	cfg = adaptToSegment(a.Attachment, cfg)
	cfg.RequestedAddr = a.Preferred
	cfg.Selected = func(offer dhcp.Lease) error {
		offered = offer.Addr.Addr()
		return checkOffer(a, offer)
	}
	err = s.m.discoverGuestLease(ctx, a, cfg)
	if a.Guest.Target || a.Former.IsValid() && a.Former == cmp.Or(cfg.RequiredAddr, a.Lease.Addr.Addr(), offered) {
		// The guest has this lease from an earlier boot, or the lease may belong to a guest that runs on another
		// plugin's network. So an ADD that fails must not release it.
		err = errors.Join(err, s.m.keeper.Forget(context.WithoutCancel(ctx), a.Key()))
	}
	if err != nil {
		return offered, fmt.Errorf("virtual machine %s: %w", a.VM, err)
	}
	if !a.HasVF() { // Otherwise the guest may take the lease unseen, under another identity.
		a.Lease.GuestIdentity = identityOf(a.Lease, cfg.Options)
	}
	a.Discovered = &a.Lease
	s.m.warnIfPreviousLeaseRemains(ctx, a)
	return offered, nil
}

// discoverGuestLease runs the exchange of askServer on the interface that the ADD has chosen. If it succeeds, a device on
// vfio-pci has the guest's MAC address.
func (m *Manager) discoverGuestLease(ctx context.Context, a *state.Add, cfg dhcp.Config) error {
	ask := func(ctx context.Context, client dhcp.Client) (err error) {
		client.Config = cfg
		a.Lease, err = m.keeper.Discover(ctx, a.Key(), client)
		return err
	}
	switch way := a.DHCPPath().Way; {
	case way == state.WayHandoff:
		return m.handoffs.Borrow(ctx, a.Device.PCI, a.HWAddr, func(ctx context.Context, ifname string) error {
			link, err := netdev.OpenIsolated(ifname)
			if err != nil {
				return err
			}
			defer link.Close()
			return ask(ctx, dhcp.Client{IfName: ifname, Link: link})
		})
	case way == state.WayNodePort, a.Guest.Migrating:
		// The frames have the source address of the node's port, and ask for broadcast replies. So it doesn't
		// matter where the switches and the NIC expect the guest's MAC address.
		err := ask(ctx, dhcp.Client{Netns: a.Netns, IfName: a.IfName, Guest: true})
		if _, silent := errors.AsType[*dhcp.SilenceError](err); silent {
			return fmt.Errorf("%w (%s)", err, explainSilenceAtNodePort(a))
		}
		if err != nil {
			return err
		}
		return m.interfaces.AssignMAC(ctx, a)
	}
	return ask(ctx, dhcp.Client{Netns: a.Netns, IfName: a.IfName})
}

// explainSilenceAtNodePort says why an ADD asks through the node's own port, and which switch setting drops such requests.
func explainSilenceAtNodePort(a *state.Add) string {
	const snooping = "a switch drops such requests if its DHCP snooping verifies MAC addresses"
	if a.Guest.Migrating {
		return "the node asks the DHCP server through its own port, because the guest still runs on another node; " + snooping
	}
	return fmt.Sprintf("%s; %s; see ipam.borrowVF in docs/guides/sr-iov.md", a.DHCPPath(), snooping)
}

// warnIfPreviousLeaseRemains creates an Event if the guest may still hold a lease for its previous address, and the node
// wouldn't notice if the guest used it.
func (m *Manager) warnIfPreviousLeaseRemains(ctx context.Context, a *state.Add) {
	follows := a.WatchesPort() && !a.HasVF()
	if follows || !a.Former.IsValid() || a.Former == a.Lease.Addr.Addr() {
		return
	}
	m.pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.DHCPClientIDDiffers, fmt.Sprintf(
		"network %s: the VM was assigned %s, but previously had %s; that is harmless if the old lease has ended, but if the guest gets it again, its traffic may be dropped: %s",
		a.Network, a.Lease.Addr.Addr(), a.Former, leaserules.HiddenLeaseAdvice))
}

// clientConfigForGuestDiscovery returns the client that asks for a guest's address. mode is ipam.guestClientID.
//
// At a first start, the node doesn't know which identifier the guest will send. So it sends none by default: servers hand a lease
// without an identifier over to any client with the same MAC address. A host name would go into dynamic DNS under a
// client identity that differs from the guest's (RFC 4701). What ipam.provide sets is sent in any mode.
func clientConfigForGuestDiscovery(mac net.HardwareAddr, hostName string, ipam *podnet.IPAM, mode string) (dhcp.Config, error) {
	named, err := NewClientConfig(mac, hostName, ipam)
	if err != nil || named.ClientID != nil || mode == podnet.GuestClientIDMAC {
		return named, err
	}
	cfg, err := NewClientConfig(mac, "", ipam)
	cfg.ClientID = []byte{}
	if mode != podnet.GuestClientIDNone {
		cfg.Fallback = &dhcp.Identity{HostName: named.HostName}
	}
	return cfg, err
}
