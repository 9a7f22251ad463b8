// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file starts virtual machines while no DHCP server gives them a lease.

// serverWait is how long an ADD waits for DHCP servers if it can also succeed without them.
const serverWait = 10 * time.Second

// askServerOrStartWithoutIt asks the DHCP servers. If they give no lease, the VM starts on its stored lease, or without one if
// the network allows that. Otherwise it keeps asking until the ADD times out.
func (m *Manager) askServerOrStartWithoutIt(ctx context.Context, a *state.Add, source guestSource) error {
	hints := m.readControllerHints(ctx, a)
	a.Preferred = hints.Former
	if !hints.FormerUnused {
		a.Former = hints.Former
	}
	if hints.Stored != nil {
		a.FormerIdentity = hints.Stored.Identity
	}
	if mayBeStatic(a) {
		return m.startPossiblyStatic(ctx, a, source)
	}
	stored, hasStored := source.previousLease(a, hints.Stored)
	if !hasStored && !mayStartWithoutLease(a) {
		return source.askServer(ctx, a)
	}
	limited, cancel := framebudget.WithTimeout(ctx, serverTimeout(ctx))
	defer cancel()
	err := source.askServer(limited, a)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return err
	}
	silence, asked := errors.AsType[*dhcp.SilenceError](err)
	if !asked {
		return source.askServer(ctx, a) // the time ran out before the exchange began, as when rebinding a VF's driver is slow
	}
	var unusable error
	if hasStored {
		unusable = m.checkStoredLease(ctx, a, stored, source.minTimeLeftOnPreviousLease(), silence)
		if unusable == nil {
			return m.startOnStoredLease(ctx, a, source, stored)
		}
		unusable = fmt.Errorf("the stored lease of %s can't be used: %w", stored.Addr.Addr(), unusable)
	}
	if mayStartWithoutLease(a) {
		return m.startWithoutLease(ctx, a, source, errors.Join(unusable, m.explainSilence(a, silence)))
	}
	if err := source.askServer(ctx, a); err != nil {
		return errors.Join(err, unusable)
	}
	return nil
}

// serverTimeout returns serverWait, or less so that half of the ADD's remaining time is left afterwards.
func serverTimeout(ctx context.Context) time.Duration {
	if left, ok := framebudget.TimeLeft(ctx); ok {
		return min(serverWait, left/2)
	}
	return serverWait
}

// mayStartWithoutLease reports whether an ADD may succeed without a lease. That requires the node to watch the port, so
// that it notices a later lease. The exception is a new NIC of a migration's target, which must not block the whole VM
// or a node drain.
func mayStartWithoutLease(a *state.Add) bool {
	return a.Guest.Target || a.Conf.DHCP.StartWithoutLease && a.WatchesPort()
}

// leaseFromStored converts the lease that the controller has stored for a VM.
func (m *Manager) leaseFromStored(a *state.Add, stored *podnet.StoredLease) dhcp.Lease {
	lease := podapi.LeaseFromEntry(podnet.Entry{
		Addrs:    []netip.Prefix{stored.Addr},
		Gateways: []netip.Addr{stored.Gateway},
		DHCP:     podnet.DHCPStatus{Server: stored.Server, Expires: stored.Expires, Answer: stored.Answer},
	}, m.keeper.FromWallClock)
	lease.HardwareAddr = a.HWAddr
	return lease
}

// checkStoredLease returns why a VM can't start on a stored lease. It probes for the address (RFC 5227) from the bridge,
// which works for virtual functions too.
func (m *Manager) checkStoredLease(ctx context.Context, a *state.Add, lease dhcp.Lease, minTimeLeft time.Duration, silence *dhcp.SilenceError) error {
	if silence.NAKs > 0 || lease.IsRefused() {
		return errors.New("a DHCP server rejects the VM's request")
	}
	if !matchesRequest(a, lease) {
		return errors.New("the pod requests another address or prefix length with ips")
	}
	if !lease.Expires.IsZero() && lease.Expires.Sub(m.Now()) <= minTimeLeft {
		return fmt.Errorf("it ends within %v", minTimeLeft)
	}
	return m.interfaces.WithNodeLink(ctx, a, func(link *dhcp.Link) error {
		about := neigh.Probe{Addr: lease.Addr.Addr(), Owner: a.HWAddr, LookUp: m.prober.LookupOn(a.Segment())}
		host, err := probe.DetectConflict(ctx, (*rawlink.Link)(link), about, neigh.StoredLease)
		if host != nil {
			return fmt.Errorf("the address is in use by %s", host)
		}
		return err
	})
}

func (m *Manager) startOnStoredLease(ctx context.Context, a *state.Add, source guestSource, lease dhcp.Lease) error {
	lease.Acquired = m.Now() // OVN gives the guest a share of the time that is left
	a.OnStoredLease = lease.Acquired
	if err := m.startWithoutServer(ctx, a, source, lease); err != nil {
		return err
	}
	end := "has no end"
	if !a.Lease.Expires.IsZero() {
		end = "ends at " + m.keeper.WallClock(a.Lease.Expires).UTC().Format(time.RFC3339)
	}
	m.pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.StartedOnStoredLease,
		fmt.Sprintf("network %s: no DHCP server grants a lease, so the VM starts on its stored lease of %s, which %s", a.Network, lease.Addr.Addr(), end))
	return nil
}

func (m *Manager) startWithoutLease(ctx context.Context, a *state.Add, source guestSource, why error) error {
	if err := m.startWithoutServer(ctx, a, source, dhcp.Lease{HardwareAddr: a.HWAddr}); err != nil {
		return err
	}
	kind := corev1.EventTypeWarning
	if len(a.VLANs) > 0 { // The guest may use only the tagged VLANs.
		kind = corev1.EventTypeNormal
	}
	m.pods.Event(ctx, a.Attachment, kind, podevent.StartedWithoutLease,
		fmt.Sprintf("network %s: the VM starts without a lease, and %s: %v", a.Network, source.describeStartWithoutLease(a), why))
	return nil
}

// startWithoutServer gives the ADD a lease that no server has confirmed. The lease may have no address.
func (m *Manager) startWithoutServer(ctx context.Context, a *state.Add, source guestSource, lease dhcp.Lease) error {
	a.Lease = lease
	a.Offline = true
	if err := m.keeper.Forget(ctx, a.Key()); err != nil { // discard what the failed exchange has left
		return err
	}
	return source.startWithoutServer(ctx, a)
}
