// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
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

// guestSource is what differs between the kinds of VM that lease an IPv4 address. They share the handling of a
// migration, and of a start while no DHCP server answers.
type guestSource interface {
	// askServer gets the ADD's Lease from a DHCP server.
	askServer(context.Context, *state.Add) error
	// previousLease returns a lease that the VM had before, and could start with if no server answers. stored is the
	// lease that the controller has stored, or nil.
	previousLease(a *state.Add, stored *podnet.StoredLease) (dhcp.Lease, bool)
	// minTimeLeftOnPreviousLease is how long a previous lease must still be valid for the VM to start with it.
	minTimeLeftOnPreviousLease() time.Duration
	// startWithoutServer applies the ADD's Lease when no DHCP server has answered. The lease may have no address.
	startWithoutServer(context.Context, *state.Add) error
	// describeStartWithoutLease tells the user how a VM that starts without a lease gets its network later.
	describeStartWithoutLease(*state.Add) string
}

// acquireForGuest gets the lease of a VM. It asks no server for a guest that will migrate here with its lease.
func (m *Manager) acquireForGuest(ctx context.Context, a *state.Add, source guestSource) error {
	a.LeaseUnused = a.OVNAnswersGuest() && mayDoWithoutLease(a)
	if !a.Guest.Migrating {
		return m.askServerOrStartWithoutIt(ctx, a, source)
	}
	if a.Guest.NewToNetwork {
		if err := m.findLeaseOfRunningGuest(ctx, a, source); err != nil {
			return err
		}
	}
	if err := inheritLeaseFromMigrationSource(a, m.keeper.Now(), m.keeper.FromWallClock); err != nil {
		return err
	}
	return m.interfaces.AssignMAC(ctx, a)
}

// findLeaseOfRunningGuest asks the servers for the lease of a guest that still runs elsewhere, and makes it the entry that
// the ADD inherits. The requests come from the node's own port. The lease is the guest's, so the node neither renews it
// before the arrival, nor releases it if the ADD fails.
func (m *Manager) findLeaseOfRunningGuest(ctx context.Context, a *state.Add, source guestSource) error {
	err := m.askServerOrStartWithoutIt(ctx, a, source)
	if err := errors.Join(err, m.keeper.Forget(context.WithoutCancel(ctx), a.Key())); err != nil {
		return err
	}
	a.Guest.Entry = m.pods.WithWallClock(podapi.LeasedEntry(a.Attachment, a.Lease, []dhcp.Route{a.Lease.ServerRoute()}))
	a.Guest.Entry.Adoption = a.Adoption
	return nil
}

// inheritLeaseFromMigrationSource takes the guest's address from the pod that the guest still runs in. A guest from another cluster has no
// address here yet, and a migration's target doesn't wait for one. toLeaseClock converts wall-clock time to the
// keeper's clock.
func inheritLeaseFromMigrationSource(a *state.Add, now time.Time, toLeaseClock func(time.Time) time.Time) error {
	a.MigratedState = podapi.MigratedState(now, a.HWAddr, a.Guest.Entry, toLeaseClock)
	a.Lease = a.MigratedState.Lease
	if a.Guest.SourcePod != "" && !a.Guest.Target && !a.Lease.Addr.IsValid() && !state.HasAdoptedIPv4(a.Guest.Entry.Adoption) {
		// Remedy: Find out why the migration's source pod has no lease.
		return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("virtual machine %s is migrating from pod %s, which has no address on network %s yet", a.VM, a.Guest.SourcePod, a.Network))
	}
	a.Discovered = &a.Lease
	return nil
}

// observedGuestLease returns the lease of a guest that this node doesn't renew. That is the one that the ADD has found,
// unless the guest has been seen with another address since, which may be an adopted one.
func (m *Manager) observedGuestLease(a state.Attachment) (dhcp.Lease, bool) {
	if a.Discovered == nil {
		return m.keeper.Lease(a.Key())
	}
	if w := a.Watched; w != nil && (w.State.Lease.Addr.IsValid() || w.State.HasAdopted) && w.State.Lease.Addr != a.Discovered.Addr {
		return w.State.Lease, true
	}
	return *a.Discovered, true
}

// The functions below start virtual machines while no DHCP server gives them a lease.

// serverWait is how long an ADD waits for DHCP servers if it can also succeed without them.
const serverWait = 10 * time.Second

// askServerOrStartWithoutIt asks the DHCP servers. If they give no lease, the VM starts on its stored lease, or without one if
// the network allows that. Otherwise it keeps asking until the ADD times out.
func (m *Manager) askServerOrStartWithoutIt(ctx context.Context, a *state.Add, source guestSource) error {
	hints := m.readControllerHints(ctx, a)
	a.Prefer(hints.Former)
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

// The functions below start virtual machines whose guests may have static addresses, on a network that also has a DHCP server.

// briefServerWait is how long an ADD waits for DHCP servers if the guest may not need them. A slower server only costs a
// guest that does use DHCP the address in its first CNI result.
const briefServerWait = 2 * time.Second

// mayBeStatic reports whether a guest may do without a lease, and is not known to use DHCP.
func mayBeStatic(a *state.Add) bool { return !a.Former.IsValid() && mayDoWithoutLease(a) }

// mayDoWithoutLease reports whether a guest may adopt an IPv4 address or has done so, and no lease is demanded for it.
func mayDoWithoutLease(a *state.Add) bool {
	if a.RequiredAddr.IsValid() {
		return false
	}
	return state.HasAdoptedIPv4(a.Adoption) || len(a.OpenIPv4Ranges()) > 0 && a.Conf.Learn != podnet.LearnOff
}

// startPossiblyStatic asks no server for a guest with an adopted address. For another guest it waits only briefly.
func (m *Manager) startPossiblyStatic(ctx context.Context, a *state.Add, source guestSource) error {
	none := dhcp.Lease{HardwareAddr: a.HWAddr}
	if state.HasAdoptedIPv4(a.Adoption) {
		a.LeaveDHCPToGuest()
		return m.startWithoutServer(ctx, a, guestDHCPSource{baseSource{m}}, none)
	}
	wait := briefServerWait
	if a.DHCPPath().Way == state.WayHandoff {
		wait = serverTimeout(ctx) // the hand-off alone can take longer
	}
	limited, cancel := framebudget.WithTimeout(ctx, wait)
	defer cancel()
	err := source.askServer(limited, a)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return err
	}
	return m.startWithoutServer(ctx, a, source, none)
}

// leaseInPlaceOfOffer returns an earlier lease or offer that names the gateway and the servers, for a VM that has no lease
// and may not need one. The first check of its MAC address precedes the controller's answer, so only the node's other
// attachments can show that the network has adoption.
func (s *MACChecker) leaseInPlaceOfOffer(a *state.Add) (lease dhcp.Lease, ok bool) {
	on := a.Segment()
	if !a.IsVM() || !a.LeasesIPv4() || a.Lease.Addr.IsValid() || len(s.leases.adoptionGatewaysOn(on)) == 0 {
		return lease, false
	}
	for _, lease := range s.leases.OnSegment(on) {
		if lease.Server.IsValid() {
			return lease, true
		}
	}
	served, _ := s.served.Load(on)
	lease, ok = served.(dhcp.Lease)
	return lease, ok
}

// gatewaysAsLease returns a lease that only names the gateways of an attachment's ranges, for a search of the hosts on
// its network. It is the zero Lease if there are none.
func gatewaysAsLease(a state.Attachment) (lease dhcp.Lease) {
	gateways := a.AdoptionGateways()
	if len(gateways) == 0 {
		return lease
	}
	lease.Addr = netip.PrefixFrom(gateways[0], 0) // every gateway is on the link
	lease.Gateway = gateways[0]
	for _, gateway := range gateways[1:] {
		lease.Routes = append(lease.Routes, dhcp.Route{Gateway: gateway})
	}
	return lease
}

// adoptionGatewaysOn returns gatewaysAsLease for this node's attachments on a segment.
func (m *Manager) adoptionGatewaysOn(on state.Segment) (leases []dhcp.Lease) {
	for _, a := range m.attachments.All() {
		if a.Adoption != nil && a.Segment() == on {
			leases = append(leases, gatewaysAsLease(a))
		}
	}
	return leases
}
