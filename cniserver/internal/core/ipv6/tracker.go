// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// ipv6Delay is the delay between a change and the sync that handles it. Routers announce several prefixes at once,
	// and a pod that keeps changing its addresses is synced no more often than this.
	ipv6Delay = 100 * time.Millisecond
	// After changesAtOnce changes, a pod's addresses are published only once in changeInterval. Otherwise any host that
	// can announce prefixes could cause constant writes to every pod's annotation.
	changesAtOnce  = 8
	changeInterval = 30 * time.Second
	// rewatchInterval is how often a pod's addresses are read although no change was reported.
	rewatchInterval = 5 * time.Minute
)

// Tracker keeps annotations and Open vSwitch in sync with the IPv6 addresses of pods. The pod's kernel generates most
// of them: they appear after the ADD, change when the site is renumbered, and can disappear. DHCPv6 can lease one.
type Tracker struct {
	attachments *state.Store
	pods        *podapi.Writer
	vswitch     *vswitch.Switch
	leases      *leases.Manager
	keeper6     *dhcp.Keeper
	publish     portsync.Func
	events      *addressMonitor
	guests      *Guests
	prefixes    *prefixTable
	information *statelessDHCPClient
	log         *slog.Logger
	reconciler  *reconcile.Reconciler

	mu        sync.Mutex
	podStates map[string]*podState // by the attachment's key
	// solicited has the segments whose routers were solicited because no prefix was known.
	solicited map[state.Segment]bool
}

// podState is the in-memory state of a pod's IPv6 addresses. It is lost when the daemon ends.
type podState struct {
	// duplicates are addresses that the pod's kernel has given up, and that are not in its record yet.
	duplicates []netip.Addr
	// changes limits how often changes of the addresses are written to the pod's annotation.
	changes *rate.Limiter
	// prefixChanges limits how often changes of the advertised prefixes are written to the record and the filters.
	prefixChanges *rate.Limiter
	// prefixes are the IPv6 prefixes that were last found on the pod's link.
	prefixes []netip.Prefix
	// socket receives the advertisements and DHCPv6 replies that go to the port. It may be nil.
	socket *rawlink.KernelSocket
	// withheld are the addresses that the last sync has not published, and refused those of them that an Event has named.
	withheld, refused []netip.Addr
	// solicitations limits how often such addresses cause router solicitations and Events.
	solicitations *rate.Limiter
}

// NewTracker returns a Tracker. keeper6 has the DHCPv6 leases, and must report their changes to OnLeaseChange. The
// caller registers the Tracker's Checks with r.
func NewTracker(a *state.Store, p *podapi.Writer, v *vswitch.Switch, l *leases.Manager, keeper6 *dhcp.Keeper, publish portsync.Func, r *reconcile.Reconciler, log *slog.Logger) *Tracker {
	i := &Tracker{
		attachments: a, pods: p, vswitch: v, leases: l, keeper6: keeper6, publish: publish, log: log,
		reconciler: r, podStates: map[string]*podState{}, prefixes: newPrefixTable(), solicited: map[state.Segment]bool{},
	}
	i.events = newAddressMonitor(i.onAddressEvent, log)
	i.information = &statelessDHCPClient{pods: p, reconciler: r}
	i.guests = &Guests{attachments: a, prefixes: i.prefixes, scheduleSync: i.scheduleSync, onRejected: i.onAddressEvent, guests: map[string]*guestAddresses{}}
	return i
}

// These are the names of the Tracker's checks.
const (
	checkAddresses   reconcile.Name = "sync IPv6 addresses"
	checkWatch       reconcile.Name = "watch IPv6 addresses"
	checkPrefixes    reconcile.Name = "solicit IPv6 prefixes"
	checkInformation reconcile.Name = "request DHCPv6 information"
)

// Checks returns the Tracker's work on single attachments.
func (t *Tracker) Checks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkAddresses, Run: reconcile.Once(t.syncAttachment),
			Failure: "can't update a pod's IPv6 addresses; will retry",
		},
		{
			Name: checkWatch, Run: t.rewatch,
			DueOnSurvey: isWatched, // which finds the pods of the previous daemon, and those whose records were restored
			Failure:     "can't watch a pod's IPv6 addresses; will retry",
		},
		{
			Name: checkPrefixes, Run: t.solicitPrefixes,
			Unlocked: true, // a silent router must delay no DEL
			Failure:  "can't ask the routers for their IPv6 prefixes; will retry",
			LogOnce:  true,
		},
		{
			Name: checkInformation, Run: t.information.requestInformation,
			Unlocked: true, // a silent server must delay no DEL
			Timeout:  informationTimeout, FirstRetry: firstInformation, LongestRetry: longestInformation,
			Failure: "can't get a pod's DNS servers by DHCPv6, although a router advertises that they are available; will retry",
			LogOnce: true,
		},
	}
}

// scheduleSync makes syncAttachment due for an attachment after a delay.
func (t *Tracker) scheduleSync(key string, after time.Duration) {
	t.reconciler.Schedule(checkAddresses, key, after)
}

// Guests returns the addresses of guests, for the component that watches their ports.
func (t *Tracker) Guests() *Guests { return t.guests }

// podStateOf returns the in-memory state of an attachment, and creates it if necessary. The caller holds t.mu.
func (t *Tracker) podStateOf(key string) *podState {
	if t.podStates[key] == nil {
		t.podStates[key] = &podState{
			changes:       rate.NewLimiter(rate.Every(changeInterval), changesAtOnce),
			prefixChanges: rate.NewLimiter(rate.Every(changeInterval), changesAtOnce),
			solicitations: rate.NewLimiter(rate.Every(changeInterval), changesAtOnce),
		}
	}
	return t.podStates[key]
}

// withPodState calls do with the in-memory state of an attachment, and returns false if there is none.
func (t *Tracker) withPodState(key string, do func(*podState)) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.podStates[key]
	if n != nil {
		do(n)
	}
	return n != nil
}

// onAddressEvent schedules a sync of an attachment. If duplicate is valid, it records that the kernel has given up that address.
func (t *Tracker) onAddressEvent(key string, duplicate netip.Addr) {
	if duplicate.IsValid() {
		t.mu.Lock()
		if n := t.podStateOf(key); len(n.duplicates) < state.MaxIPv6 && !slices.Contains(n.duplicates, duplicate) {
			n.duplicates = append(n.duplicates, duplicate)
		}
		t.mu.Unlock()
	}
	t.scheduleSync(key, ipv6Delay)
}

// mergeDuplicateAddrs returns the addresses that a pod or guest can't use, because other hosts have them, without those
// that it has got since. givenUp are those that the kernel has given up.
func mergeDuplicateAddrs(a state.Attachment, now *state.IPv6, givenUp []netip.Addr) []netip.Addr {
	all := slices.Concat(now.Duplicates, a.IPv6.Duplicates)
	all = append(all, slices.DeleteFunc(slices.Clone(givenUp), func(d netip.Addr) bool { return !a.IsVM() && !podif.IsEUI64(d, a.HardwareAddr()) })...)
	slices.SortFunc(all, netip.Addr.Compare)
	all = without(slices.Compact(all), addrsOf(now.Addrs))
	return all[:min(len(all), state.MaxIPv6)]
}

// Track starts to watch a pod's IPv6 addresses at its ADD.
func (t *Tracker) Track(_ context.Context, a *state.Add, netns *podif.Netns) error {
	if a.IPv6 == nil || a.IsVM() {
		return nil
	}
	return t.watchAddresses(a.Attachment, netns)
}

// Forget stops watching an attachment's addresses.
func (t *Tracker) Forget(_ context.Context, a state.Attachment) error {
	t.events.forgetAttachment(a.Key())
	t.guests.forgetAttachment(a.Key())
	t.information.forgetAttachment(a.Key())
	t.prefixes.forgetAttachment(a.Key())
	t.withPodState(a.Key(), (*podState).closeSocket)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.podStates, a.Key())
	return nil
}

// postponeIfRateLimited reports whether a change of a pod's addresses exceeds the rate limit, and if so schedules a later sync. The
// caller holds t.mu.
func (t *Tracker) postponeIfRateLimited(key string) bool {
	if t.podStateOf(key).changes.Allow() {
		return false
	}
	t.scheduleSync(key, changeInterval)
	return true
}

// watchAddresses starts to listen for changes of a pod's addresses. A guest's port has a watcher of its own.
func (t *Tracker) watchAddresses(a state.Attachment, netns *podif.Netns) error {
	if !a.IsVM() {
		if err := t.events.watchNetns(a.Key(), int(netns.Fd())); err != nil {
			return fmt.Errorf("watch the IPv6 addresses of interface %s: %w", a.IfName, err)
		}
	}
	t.scheduleSync(a.Key(), ipv6Delay) // picks up changes from before the watch began
	return nil
}

func isWatched(a state.Attachment) bool { return a.State == state.Live && a.IPv6 != nil }

// rewatch watches a pod's IPv6 addresses, as its ADD did.
func (t *Tracker) rewatch(_ context.Context, a state.Attachment) (next time.Duration, err error) {
	if !isWatched(a) {
		return reconcile.Done, nil
	}
	return rewatchInterval, podif.WithNetns(a, func(netns *podif.Netns) error {
		return errors.Join(t.listen(a), t.watchAddresses(a, netns))
	})
}

// Run listens for changes, and schedules their syncs, until ctx ends.
func (t *Tracker) Run(ctx context.Context) error {
	var saving sync.WaitGroup
	defer saving.Wait()
	saving.Go(func() { t.prefixes.keepSaved(ctx, t.log) })
	err := t.events.run(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.podStates {
		n.closeSocket()
	}
	return err
}

// syncAttachment updates the attachment's record, Open vSwitch and the annotation with the pod's current IPv6 addresses.
func (t *Tracker) syncAttachment(ctx context.Context, a state.Attachment) error {
	if a.State != state.Live || a.IPv6 == nil || t.attachments.IsReplaced(a) {
		return nil
	}
	a = t.followPrefixes(a)
	if a.IsVM() {
		return t.syncGuestAddresses(ctx, a)
	}
	netns, err := podif.OpenNetns(a.Netns)
	if podif.IsNetnsGone(err) {
		return nil // a DEL will follow
	}
	if err != nil {
		return err
	}
	now, err := t.readAndRepairInterface(ctx, a, netns)
	err = errors.Join(err, netns.Close())
	if err != nil {
		return err
	}
	t.noteWithheld(a, now)
	if !t.shouldPublish(a, now) {
		return nil
	}
	return t.publishAddresses(ctx, a, now)
}

// shouldPublish adds to now the addresses that failed duplicate address detection, and reports whether now has to be
// written to the annotation. It schedules another sync if the rate limit delays this.
func (t *Tracker) shouldPublish(a state.Attachment, now *state.IPv6) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.podStateOf(a.Key())
	now.Duplicates = mergeDuplicateAddrs(a, now, n.duplicates)
	news := !now.Equal(a.IPv6) || a.IPv6.Unpublished
	if news && t.postponeIfRateLimited(a.Key()) {
		return false
	}
	n.duplicates = nil
	return news
}

// readAndRepairInterface returns a pod's current IPv6 state, without addresses if its interface is gone. It removes
// routes that must not be there, and restores a leased address that is gone, as after the interface was down. If DHCPv6
// servers have addresses, it makes the keeper acquire a lease.
func (t *Tracker) readAndRepairInterface(ctx context.Context, a state.Attachment, netns *podif.Netns) (now *state.IPv6, err error) {
	link, err := netdev.FindLink(netns.LinkByName, a.IfName)
	if err != nil {
		return nil, err
	}
	if link == nil {
		return &state.IPv6{Mode: a.IPv6.Mode}, nil
	}
	managed, other, err := managedAndOtherFlags(a, netns, link)
	if err != nil {
		return nil, err
	}
	if err := t.restoreLeaseRecord(ctx, a); err != nil {
		return nil, err
	}
	lease := t.leaseOrStaticAddr(a)
	around := lease.Addr.Addr()
	if !around.IsValid() && !managed {
		around = netip.IPv6Unspecified() // there is no lease, so use an address that no route contains
	}
	wrong := netns.RemoveRogueRoutes(link, around)
	now, err = t.readCoveredAddresses(a, netns, link, lease.Addr)
	if err != nil {
		return nil, err
	}
	if t.updateLinkPrefixes(a.Key(), now.Prefixes, lease.Addr.IsValid()) {
		t.keeper6.Refresh(a.Key())
	}
	if lease.Addr.IsValid() && !slices.Contains(now.Addrs, lease.Addr) && netns.IsUp(a.IfName) {
		t.keeper6.Confirm(a.Key())
		wrong = errors.Join(wrong, t.addLeasedAddr(a, netns, lease))
		if t.leaseOrStaticAddr(a).Addr != lease.Addr { // the lease has changed meanwhile
			wrong = errors.Join(wrong, netns.RemoveAddr(a.IfName, lease))
		}
		now, err = t.readCoveredAddresses(a, netns, link, lease.Addr)
		if err != nil {
			return nil, err
		}
	}
	now.SetDNS(lease)
	if other {
		now.SetDNS(t.information.dnsConfigOf(a))
	}
	if wrong != nil {
		t.log.Warn("can't correct the IPv6 addresses or routes of a pod's interface", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", wrong)
	}
	if managed {
		err = t.acquireLeaseInBackground(ctx, a)
	}
	return now, err
}

// updateLinkPrefixes records the prefixes on a pod's link, and reports whether they differ from the last ones found there. A
// pod may have got its lease before the daemon's restart, so for a pod with a lease the first prefixes are not a
// change.
func (t *Tracker) updateLinkPrefixes(key string, now []netip.Prefix, leased bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.podStateOf(key)
	before := n.prefixes
	if len(now) == 0 || slices.Equal(before, now) {
		return false
	}
	n.prefixes = now
	return before != nil || !leased
}

// publishAddresses writes a pod's IPv6 addresses to the attachment's record, creates Events, and syncs the attachment.
func (t *Tracker) publishAddresses(ctx context.Context, a state.Attachment, now *state.IPv6) error {
	before := a.IPv6
	a.IPv6 = now
	now.Unpublished = true
	t.saveAttachment(a)
	t.reportAddressChanges(ctx, a, before)
	if _, err := t.publish(ctx, a.Key(), portsync.SameLease); err != nil {
		return err
	}
	done := *now
	done.Unpublished = false
	a.IPv6 = &done
	t.saveAttachment(a)
	return nil
}

// saveAttachment updates an attachment's record, at least in memory. If a restarted daemon finds the older record on
// disk, it syncs the pod anyway.
func (t *Tracker) saveAttachment(a state.Attachment) {
	if _, err := t.attachments.Keep(a.Key(), a); err != nil {
		t.log.Warn("can't write the record of a pod's IPv6 addresses; keeping it in memory", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
}

// reportAddressChanges creates Events about addresses that a pod has lost, and about new duplicates. New addresses are
// normal, and cause no Event.
func (t *Tracker) reportAddressChanges(ctx context.Context, a state.Attachment, before *state.IPv6) {
	now := a.IPv6
	gone := without(before.Addrs, now.Addrs)
	if len(gone) > 0 {
		t.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.IPv6AddressChanged, fmt.Sprintf("network %s: the pod no longer has %s; it now has %s",
			a.Network, strings.Join(podnet.Texts(gone), " and "), podapi.FormatField("IPv6 address", podnet.Texts(now.Addrs))))
	}
	taken := without(now.Duplicates, before.Duplicates)
	if a.IsVM() && len(taken) > 0 {
		t.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.IPv6AddressDuplicate, fmt.Sprintf("network %s: the guest can't use %s: another host on the network has this address, or the MAC address that it is derived from", a.Network, strings.Join(podnet.Texts(taken), " and ")))
	} else if len(taken) > 0 {
		t.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.IPv6AddressDuplicate, fmt.Sprintf("network %s: the pod can't use %s: another host on the network claims it; that host also has the pod's MAC address, %s, or it answers on behalf of other hosts",
			a.Network, strings.Join(podnet.Texts(taken), " and "), a.MAC))
	}
}

// without returns the values in all that are not in others.
func without[T comparable](all, others []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return slices.Contains(others, v) })
}
