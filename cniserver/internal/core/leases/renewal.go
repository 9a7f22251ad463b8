// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Updater applies the changes of leases to the pods' interfaces, syncs their attachments, and creates Events.
type Updater struct {
	keeper      *dhcp.Keeper
	attachments *state.Store
	pods        *podapi.Writer
	syncer      *portsync.Syncer
	interfaces  Interfaces
	node        string
}

// NewUpdater returns an Updater, whose methods are callbacks for the keeper.
func NewUpdater(keeper *dhcp.Keeper, attachments *state.Store, pods *podapi.Writer, syncer *portsync.Syncer, interfaces Interfaces, node string) *Updater {
	return &Updater{keeper: keeper, attachments: attachments, pods: pods, syncer: syncer, interfaces: interfaces, node: node}
}

// OnChange applies a lease that the server has changed. The new address is added before the old one is removed. If only
// the expiry has changed, see applyRenewal. For a guest that OVN answers, every renewal is written, for the stored
// lease and a migration's target.
func (u *Updater) OnChange(ctx context.Context, key string, old, now dhcp.Lease) error {
	a, ok, err := u.attachments.GetLive(key)
	if !ok || err != nil {
		return err
	}
	had := old
	if old.Acquired.IsZero() {
		had = dhcp.Lease{} // OnLost may have removed the address already, and then failed
	}
	u.pods.WarnIgnoredOptions(ctx, a, old, now)
	reason, message := describeLeaseChangeFor(a, had, now)
	if reason == "" && !a.OVNAnswersGuest() {
		return u.applyRenewal(ctx, a, old, now)
	}
	omitted, err := u.applyLease(ctx, a, old, now)
	if err != nil {
		return err
	}
	if err := u.publish(ctx, key, reason == ""); err != nil {
		return err
	}
	if reason != "" {
		u.pods.Event(ctx, a, corev1.EventTypeNormal, reason, message)
		u.pods.WarnOmittedRoutes(ctx, a, omitted)
	}
	// These warnings are about values that the guest doesn't receive. Such values can be new although reason is empty.
	u.pods.WarnLargeMTU(ctx, a, had, now)
	u.pods.WarnOmittedOptions(ctx, a, had, now)
	return nil
}

// publish syncs an attachment with its new lease. If only the times are new, it doesn't wait long for the API.
func (u *Updater) publish(ctx context.Context, key string, isRenewal bool) error {
	if isRenewal {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, publishTimeout)
		defer cancel()
	}
	_, err := u.syncer.Sync(ctx, key, portsync.NewLease)
	return err
}

// applyLease moves a pod's interface from one lease to the next, and returns the routes that podif.Reconfigure has omitted.
// For a guest it records an address that is no longer leased.
func (u *Updater) applyLease(ctx context.Context, a state.Attachment, old, now dhcp.Lease) (omitted []string, err error) {
	if !a.OVNAnswersGuest() {
		_, omitted, err = u.interfaces.Reconfigure(a, old, now, podif.EndOf(now, u.keeper.Now()), u.attachments.SnapshotSaver(ctx, a.Key()))
		return omitted, err
	}
	if old.Addr.Addr() == now.Addr.Addr() {
		return nil, nil
	}
	return nil, u.endGuestLease(ctx, a, old.Addr.Addr())
}

// endGuestLease records that a guest must no longer use an address. The filters follow at once, since the attachment's lock may
// take long. The lock's holder may overwrite the record with an older one, so the change is repeated under the lock.
func (u *Updater) endGuestLease(ctx context.Context, a state.Attachment, ended netip.Addr) error {
	withEnded := func(a state.Attachment) state.Attachment {
		a.AddEndedLease(ended)
		return a
	}
	// If the disk fails at either write, SyncLater reports that and tries again.
	_ = u.attachments.Change(a.Key(), withEnded)
	u.syncer.SyncFilters(a)
	return u.attachments.WithLock(ctx, a.Key(), state.WorkTimeout, func(_ context.Context, a state.Attachment) error {
		_, _ = u.attachments.Keep(a.Key(), withEnded(a))
		return nil
	})
}

// OnLost handles a lease that has ended. It removes the lease's address and routes from the pod, or keeps the guest
// from using the address. The link stays up, and the keeper keeps looking for another lease. Whatever the pod has done
// to its interface, OVN no longer lets it use the address, which the server may give to others.
func (u *Updater) OnLost(ctx context.Context, key string, lease dhcp.Lease) error {
	a, ok, err := u.attachments.GetLive(key)
	if !ok || err != nil {
		return err
	}
	_, err = u.applyLease(ctx, a, lease, dhcp.Lease{})
	_, unsynced := u.syncer.Sync(ctx, key, portsync.NewLease)
	if err := errors.Join(err, unsynced); err != nil {
		return err
	}
	cause := fmt.Sprintf("DHCP server %s did not renew the lease before it expired", lease.Server)
	if u.keeper.Renewals(key).Unanswered == 0 {
		cause = fmt.Sprintf("the lease from DHCP server %s has expired, perhaps while the node daemon was down or stuck", lease.Server)
	}
	if lease.Expires.IsZero() || u.keeper.Now().Before(lease.Expires) {
		cause = "a DHCP server rejected the lease before its end"
	}
	if err := u.keeper.RenewalError(key); err != nil {
		cause = fmt.Sprintf("the lease has expired, because node %s could not send the request to renew it: %v", u.node, err)
	}
	cause = cmp.Or(u.keeper.LossCause(key), cause)
	u.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPLeaseLost, fmt.Sprintf("the pod has lost address %s on network %s: %s", lease.Addr, a.Network, cause)+lostLeaseAdvice(a))
	return nil
}

// OnLeaseNotRecorded creates an Event about a lease that is only in memory, and would be lost with the daemon.
func (u *Updater) OnLeaseNotRecorded(ctx context.Context, key string, lease dhcp.Lease, err error) {
	if a, ok := u.attachments.Get(key); ok {
		u.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPLeaseNotRecorded, fmt.Sprintf(
			"lease of %s on network %s is kept in memory, because node %s can't write its record to disk: %v", lease.Addr, a.Network, u.node, err))
	}
}

// publishTimeout keeps an API server that doesn't answer from holding up the renewal of leases.
const publishTimeout = 2 * time.Second

// applyRenewal handles a renewal that has changed only the times of a pod's lease.
func (u *Updater) applyRenewal(ctx context.Context, a state.Attachment, old, now dhcp.Lease) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	restored, err := u.interfaces.RestoreAddress(a, now, podif.EndOf(now, u.keeper.Now()), u.attachments.SnapshotSaver(ctx, a.Key()))
	if restored {
		u.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.DHCPAddressRestored,
			fmt.Sprintf("address %s on network %s was missing from interface %s, and has been restored", now.Addr, a.Network, a.IfName))
	}
	if !shouldWriteRenewalToAnnotation(old, now) {
		return err
	}
	_, unsynced := u.syncer.Sync(ctx, a.Key(), portsync.NewLease)
	return errors.Join(err, unsynced)
}

// shouldWriteRenewalToAnnotation reports whether a renewal is worth an API write. The renewal of a short lease is published only if the
// server has changed the lease time, on which readers of the annotation rely. Some servers vary it a little at each
// renewal.
func shouldWriteRenewalToAnnotation(old, now dhcp.Lease) bool {
	if old.Expires.IsZero() || now.Expires.IsZero() {
		return !old.Expires.Equal(now.Expires)
	}
	if now.Renew.Sub(now.Acquired) >= leaseend.ShortestWrittenRenewal {
		return true
	}
	before := old.Expires.Sub(old.Acquired)
	after := now.Expires.Sub(now.Acquired)
	return (after - before).Abs() > before/4
}

// describeLeaseChangeFor is like describeLeaseChange for the lease of an attachment. If OVN answers the guest, it compares only the
// options that the guest receives, because the node knows no others of a lease that came with a migration or that the
// controller had stored for the VM.
func describeLeaseChangeFor(a state.Attachment, old, now dhcp.Lease) (reason, message string) {
	if a.OVNAnswersGuest() {
		old = podapi.AsSentToGuestByOVN(old, a.MTU)
		now = podapi.AsSentToGuestByOVN(now, a.MTU)
	}
	return describeLeaseChange(a.Network, a.OVNAnswersGuest(), old, now)
}

// describeLeaseChange returns the reason and the message of the Event about a lease that replaces
// old. old is the zero Lease if there was none. Both are empty if neither the server nor
// any setting has changed. answered says that the lease is for a guest whose DHCP requests OVN answers.
func describeLeaseChange(network string, answered bool, old, now dhcp.Lease) (reason, message string) {
	if !old.Addr.IsValid() {
		old = now // the settings of the lost lease are not known
		old.Addr = netip.Prefix{}
	}
	reason = podevent.DHCPLeaseChanged
	if old.Addr.Addr() != now.Addr.Addr() {
		reason = podevent.DHCPAddressChanged
	}
	var different []string
	note := ""
	if answered {
		note = "; the guest learns of this when it next renews its lease"
	}
	before := leaseFields(old)
	for i, p := range leaseFields(now) {
		if slices.Equal(before[i].values, p.values) {
			continue
		}
		different = append(different, podapi.FormatField(p.name, p.values))
		if p.resolver && !answered {
			note = "; DNS of a running pod can't be changed"
		}
	}
	switch {
	case len(different) > 0:
		return reason, fmt.Sprintf("lease on network %s, from DHCP server %s, now has %s%s", network, now.Server, strings.Join(different, ", "), note)
	case old.Server != now.Server:
		return reason, fmt.Sprintf("lease on network %s is now from DHCP server %s, no longer from %s", network, now.Server, old.Server)
	}
	return "", ""
}

// leaseField is one setting of a lease, as text for people.
type leaseField struct {
	name     string
	values   []string
	resolver bool
}

// leaseFields returns the settings of a lease: for every lease the same fields in the same order.
func leaseFields(l dhcp.Lease) []leaseField {
	return []leaseField{
		{name: "address", values: nonZeroTexts(l.Addr.Addr())},
		{name: "mask", values: []string{net.IP(netdev.IPNet(l.Addr).Mask).String()}},
		{name: "gateway", values: nonZeroTexts(l.Gateway)},
		{name: "routes", values: podnet.Texts(l.Routes)},
		{name: "MTU", values: nonZeroTexts(l.MTU)},
		{name: "DNS servers", values: nonZeroTexts(l.DNS...), resolver: true},
		{name: "DNS domain", values: nonZeroTexts(l.Domain), resolver: true},
		{name: "DNS search list", values: nonZeroTexts(l.Search...), resolver: true},
	}
}

// nonZeroTexts returns the values that are not zero, as text.
func nonZeroTexts[T comparable](values ...T) []string {
	var zero T
	var out []string
	for _, v := range values {
		if v != zero {
			out = append(out, fmt.Sprint(v))
		}
	}
	return out
}
