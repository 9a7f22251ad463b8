// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// On a network with ipam.answer the node keeps the lease of a virtual machine. It talks to the DHCP
// server from the physical network's bridge, since OVN answers whatever is sent to a server at the
// guest's port. What OVN tells the guest is derived from the lease, and written into the annotation.

const (
	// shortestLease is the minimum lease time that leaves a guest enough time to renew.
	shortestLease = time.Minute
	// advisedLease is the minimum lease time that outlasts a short outage. A shorter one is no reason to reject a VM: a
	// failover pair grants only its MCLT at first, and for as long as one partner is down.
	advisedLease = 10 * time.Minute
	// unconfirmedInfiniteLease is how long the node keeps an infinite lease that no server confirms.
	unconfirmedInfiniteLease = 7 * 24 * time.Hour
	// optionNTP is requested for a guest, in addition to what a pod needs (RFC 2132, 8.3).
	optionNTP = 42
)

// clientForOVNAnsweredGuest returns the DHCP client for a guest that OVN answers.
func clientForOVNAnsweredGuest(a state.Attachment, cfg dhcp.Config) dhcp.Client {
	if cfg.Request == nil {
		cfg.Request = dhcp.DefaultRequest()
	}
	if !slices.Contains(cfg.Request, optionNTP) {
		cfg.Request = append(slices.Clone(cfg.Request), optionNTP)
	}
	cfg.RequiredAddr = a.RequiredAddr
	return dhcp.Client{Netns: a.Netns, IfName: a.IfName, Guest: true, Config: cfg}
}

// ovnAnsweredGuestSource is the addressSource of state.GuestOVN.
type ovnAnsweredGuestSource struct{ baseSource }

func (s ovnAnsweredGuestSource) acquire(ctx context.Context, a *state.Add) error {
	return s.m.acquireForGuest(ctx, a, s)
}

func (s ovnAnsweredGuestSource) current(a state.Attachment) (dhcp.Lease, bool) {
	if a.AwaitsMigration() {
		return s.m.observedGuestLease(a)
	}
	return s.m.keeper.Lease(a.Key())
}

func (s ovnAnsweredGuestSource) resumeLease(ctx context.Context, a state.Attachment) error {
	lease, hostName := s.m.readLeaseFromAnnotation(ctx, a)
	cfg, err := clientFromRecord(a, hostName)
	if err != nil {
		return err
	}
	if !lease.Addr.IsValid() {
		return s.m.Reacquire(ctx, a, cfg)
	}
	if lease.Expires.IsZero() { // The Keeper would take that for an unknown end, and allow only minutes.
		lease.Expires = s.m.Now().Add(unconfirmedInfiniteLease)
	}
	return s.m.resumeInKeeper(ctx, a, clientForOVNAnsweredGuest(a, cfg), lease)
}

// askServer acquires a lease, which the keeper renews from then on.
func (s ovnAnsweredGuestSource) askServer(ctx context.Context, a *state.Add) error {
	if err := s.m.interfaces.AssignMAC(ctx, a); err != nil {
		return err
	}
	cfg, err := ClientConfig(a)
	if err != nil {
		return err
	}
	if !a.Lease.Addr.IsValid() {
		cfg.RequestedAddr = a.Preferred
	}
	cfg.Selected = func(offer dhcp.Lease) error {
		if period := offer.Expires.Sub(offer.Acquired); !offer.Expires.IsZero() && period < shortestLease {
			// Remedy: Increase the lease time on the DHCP server.
			return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf(
				"ipam.answer: %q needs leases of at least %v, but DHCP server %s offers %v", podnet.AnswerOVN, shortestLease, offer.Server, period))
		}
		return checkOffer(a, offer)
	}
	a.Lease, err = s.m.keeper.Acquire(ctx, a.Key(), clientForOVNAnsweredGuest(a.Attachment, cfg))
	if err != nil {
		return fmt.Errorf("virtual machine %s: %w", a.VM, err)
	}
	if period := a.Lease.Expires.Sub(a.Lease.Acquired); !a.Lease.Expires.IsZero() && period < advisedLease {
		s.m.pods.Event(ctx, a.Attachment, corev1.EventTypeNormal, podevent.DHCPLeaseShort, fmt.Sprintf(
			"network %s: DHCP server %s granted a lease of only %v; a failover pair extends it at the first renewal, otherwise raise the lease time to at least %v",
			a.Network, a.Lease.Server, period, advisedLease))
	}
	return nil
}

// previousLease prefers the lease that this node still renews for an older pod. It ignores a lease that was stored
// without ipam.answer, because that may belong to another DHCP client, and lacks the options for OVN's answer.
func (s ovnAnsweredGuestSource) previousLease(a *state.Add, stored *podnet.StoredLease) (dhcp.Lease, bool) {
	if a.Lease.Addr.IsValid() {
		return a.Lease, true
	}
	if stored == nil || stored.Answer == nil {
		return dhcp.Lease{}, false
	}
	return s.m.leaseFromStored(a, stored), true
}

// minTimeLeftOnPreviousLease is how long a previous lease must still be valid for a VM to start with it. dhcp.Keeper.Resume keeps any
// lease for at least this long.
func (ovnAnsweredGuestSource) minTimeLeftOnPreviousLease() time.Duration { return 5 * time.Minute }

// startWithoutServer makes the keeper continue to ask for a lease.
func (s ovnAnsweredGuestSource) startWithoutServer(ctx context.Context, a *state.Add) error {
	cfg, err := ClientConfig(a)
	if err != nil {
		return err
	}
	client := clientForOVNAnsweredGuest(a.Attachment, cfg)
	if !a.Lease.Addr.IsValid() {
		return s.m.keeper.Seek(ctx, a.Key(), client)
	}
	if a.Lease.Expires.IsZero() {
		a.Lease.Expires = a.Lease.Acquired.Add(unconfirmedInfiniteLease)
	}
	return s.m.keeper.Resume(ctx, a.Key(), client, a.Lease)
}

func (ovnAnsweredGuestSource) describeStartWithoutLease(*state.Add) string {
	return "OVN answers the guest's DHCP client once the node has a lease"
}

// Reacquire gets the lease of a guest when this node doesn't know it, as after a migration from another cluster. The
// server grants the same lease again. The caller holds the attachment's lock.
func (m *Manager) Reacquire(ctx context.Context, a state.Attachment, client dhcp.Config) error {
	if _, err := m.keeper.Acquire(ctx, a.Key(), clientForOVNAnsweredGuest(a, client)); err != nil {
		return err
	}
	m.sync(ctx, a.Key(), portsync.NewLease)
	return nil
}
