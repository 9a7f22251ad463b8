// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	typedcoordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// abandonedAfter is how long the Lease of a zone without a node stays after its last write. A controller may start
// before its node is in the zone.
const abandonedAfter = 10 * time.Minute

// collector writes the conditions of all zones that have a Lease, for one turn of its zone. Only new verdicts make it
// write, and never a changed status, so it can't take turns with another writer.
type collector struct {
	relay  *relay
	writer *Writer
	queue  workqueue.TypedDelayingInterface[objectName]

	mu      sync.Mutex
	zones   map[string]zoneLease // by the name of the Lease
	batches map[objectName]batch
}

// zoneLease is the Lease of a zone, with the verdicts in it. It is immutable.
type zoneLease struct {
	*coordinationv1.Lease
	verdicts map[objectName]sentVerdict
}

// batch says when the first and the last of the unwritten verdicts on an object have come.
type batch struct{ first, last time.Time }

func newCollector(r *relay) *collector {
	return &collector{
		relay:   r,
		writer:  r.writer,
		queue:   workqueue.NewTypedDelayingQueue[objectName](),
		zones:   map[string]zoneLease{},
		batches: map[objectName]batch{},
	}
}

// run collects until ctx ends, or this zone no longer holds the collector's Lease.
func (c *collector) run(ctx context.Context) {
	ctx, endTurn := context.WithCancel(ctx)
	defer endTurn()
	defer c.queue.ShutDown()
	filled := make(chan struct{})
	changed := func(name string, lease *coordinationv1.Lease) {
		switch {
		case name != c.relay.collectorLeaseName():
			c.setZone(name, lease)
		case lease == nil || holderOf(lease) != c.writer.author.zone:
			endTurn()
		}
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() {
		_ = c.writer.cluster.Leases(c.relay.namespace).Follow(ctx, relayKey+"="+c.relay.pluginID(), changed, func() { close(filled) })
	})
	if awaitSignal(ctx, filled) {
		_ = workOff(ctx, c.queue, func(name objectName) { c.writeIfDue(ctx, name) })
	}
}

// setZone stores the Lease of a zone, and schedules the objects on which it has a new verdict. nil means that it is gone.
func (c *collector) setZone(leaseName string, lease *coordinationv1.Lease) {
	if lease == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.zones, leaseName)
		return
	}
	verdicts, err := verdictsIn(lease)
	if err != nil {
		c.writer.log.Warn("can't read the conditions of a zone", "zone", holderOf(lease), "err", err)
	}
	c.mu.Lock()
	previous := c.zones[leaseName].verdicts
	c.zones[leaseName] = zoneLease{lease, verdicts}
	c.mu.Unlock()
	for name, v := range verdicts {
		if previous[name] != v {
			c.schedule(name)
		}
	}
}

// schedule has an object's conditions written once the other zones have had time to send their verdicts.
func (c *collector) schedule(name objectName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.batches[name]
	b.last = time.Now()
	if b.first.IsZero() {
		b.first = b.last
	}
	c.batches[name] = b
	c.queue.AddAfter(name, c.relay.times.quiet)
}

// takeBatch reports whether an object's conditions are to be written now. If that is due later, it queues the object again.
func (c *collector) takeBatch(name objectName) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, ok := c.batches[name]
	if !ok {
		return false
	}
	wait := min(c.relay.times.quiet-time.Since(b.last), c.relay.times.longest-time.Since(b.first))
	if wait > 0 {
		c.queue.AddAfter(name, wait)
		return false
	}
	delete(c.batches, name)
	return true
}

func (c *collector) writeIfDue(ctx context.Context, name objectName) {
	if !c.takeBatch(name) {
		return
	}
	err := c.write(ctx, name)
	switch {
	case err == nil, apierrors.IsNotFound(err), ctx.Err() != nil:
		return
	case apierrors.IsConflict(err): // another program has written the object meanwhile
		c.schedule(name)
		return
	}
	c.writer.log.Warn("can't write the conditions of the zones", "kind", name.kind, "object", name.String(), "err", err)
	if !isRefusal(err) {
		c.schedule(name)
	}
}

// write brings the conditions of an object up to date.
func (c *collector) write(ctx context.Context, name objectName) error {
	w := c.writer
	cached := w.cluster.Object(name.kind, name.Namespace, name.Name)
	if cached == nil || Kinds()[name.kind] == nil || w.author.speaksForZone(name.kind) {
		return nil
	}
	live, err := w.readWhole(ctx, cached)
	if err != nil || live == nil {
		return err
	}
	// The object is read first, so that any write of a later collector makes ours a conflict.
	isOurs, err := c.relay.hasTurn(ctx)
	if err != nil || !isOurs {
		return err
	}
	c.mu.Lock()
	zones := maps.Clone(c.zones)
	c.mu.Unlock()
	news := zoneNews{plugin: w.author.plugin, verdicts: map[string]*verdict{}, withNodes: w.zonesWithNodes()}
	for _, zone := range zones {
		news.add(holderOf(zone.Lease), zone.verdicts[name].verdict, live)
	}
	update := news.mergeInto(live, time.Now())
	if len(update.removed) > 0 {
		// Leaving a condition out of the apply wouldn't remove the fields that a zone's own field manager has written.
		live, err = w.removeConditionsAt(ctx, live, update.removed)
		if err != nil {
			return err
		}
	}
	if update.isChanged {
		if err := w.applyCollected(ctx, live, update.conditions); err != nil {
			return err
		}
	}
	c.deleteAbandoned(ctx, zones, news.withNodes)
	return nil
}

// deleteAbandoned deletes the Leases of zones whose nodes were removed. After an error, the next write tries again.
func (c *collector) deleteAbandoned(ctx context.Context, zones map[string]zoneLease, withNodes sets.Set[string]) {
	for name, zone := range zones {
		if withNodes.Has(holderOf(zone.Lease)) || ageOf(zone.Lease) < abandonedAfter {
			continue
		}
		err := c.relay.leases().Delete(ctx, name, *metav1.NewRVDeletionPrecondition(zone.ResourceVersion))
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			c.writer.log.Warn("can't delete the Lease of a zone without a node", "lease", name, "err", err)
			return
		}
	}
}

// zonesWithNodes returns the zones that have a node.
func (w *Writer) zonesWithNodes() sets.Set[string] {
	zones := sets.New[string]()
	for _, name := range w.cluster.NodeNames() {
		if node := w.cluster.Node(name); node != nil {
			zones.Insert(ZonesOf(node)...)
		}
	}
	return zones
}

// ZonesOf returns the names of the zones whose controllers serve a node, by the rule of controller.Config.Zone.
func ZonesOf(node *corev1.Node) []string {
	if zone := node.Annotations["k8s.ovn.org/zone-name"]; zone != "" {
		return []string{zone}
	}
	return []string{"global", node.Name}
}

// The collector is the zone that holds a certain Lease. This is no leader election, in which each node would poll the
// Lease for ever. The holder never renews it, and another zone takes it only when a condition of its own is overdue.
// A collector that has been replaced may not know that yet, and then has outdated verdicts. So it checks the Lease before
// each write.

// collectInTurn collects whenever this zone holds the collector's Lease, until ctx ends.
func (r *relay) collectInTurn(ctx context.Context) {
	isOverdue := false
	for {
		isOurs, err := r.claimTurn(ctx, isOverdue)
		if err != nil && ctx.Err() == nil && !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
			r.writer.log.Warn("can't find out which zone collects the conditions", "err", err)
		}
		if !isOurs {
			isOverdue = awaitSignal(ctx, r.overdue)
			if !isOverdue {
				return
			}
			continue
		}
		r.writer.log.Info("collecting the conditions of all zones")
		newCollector(r).run(ctx)
		isOverdue = false
		select {
		case <-r.overdue: // this concerned our own turn
		default:
		}
		if backoff.Sleep(ctx, shortPause) != nil {
			return
		}
	}
}

// hasTurn asks the API server whether this zone holds the collector's Lease.
func (r *relay) hasTurn(ctx context.Context) (bool, error) {
	lease, err := r.leases().Get(ctx, r.collectorLeaseName(), metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	return holderOf(lease) == r.writer.author.zone, nil
}

// claimTurn reports whether this zone holds the collector's Lease. It takes the Lease if there is none. If a condition
// is overdue, it also takes it from a holder that has had enough time.
func (r *relay) claimTurn(ctx context.Context, isOverdue bool) (isOurs bool, err error) {
	return claimLease(ctx, r.leases(), r.newLease(r.collectorLeaseName()), isOverdue, r.times.patience)
}

// claimLease is claimTurn for any Lease. A holder has had enough time after patience.
func claimLease(ctx context.Context, leases typedcoordinationv1.LeaseInterface, want *coordinationv1.Lease, isOverdue bool, patience time.Duration) (isOurs bool, err error) {
	lease, err := leases.Get(ctx, want.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		_, err = leases.Create(ctx, want, metav1.CreateOptions{})
		return err == nil, err
	case err != nil:
		return false, err
	case holderOf(lease) == holderOf(want):
		return true, nil
	case !isOverdue || ageOf(lease) < patience:
		return false, nil
	}
	want.ResourceVersion = lease.ResourceVersion
	_, err = leases.Update(ctx, want, metav1.UpdateOptions{})
	return err == nil, err
}

// zoneNews is what the collector knows about the zones for one revision of a policy or QoS.
type zoneNews struct {
	plugin string // as in an author
	// verdicts has an entry for each zone with a Lease, which is nil if the zone has sent no verdict on this revision.
	// Other zones have no controller, or one that writes its own condition, as earlier releases do.
	verdicts  map[string]*verdict
	withNodes sets.Set[string]
}

// add adds a zone with a Lease. sent may be the zero value, or concern another revision of the object.
func (n zoneNews) add(zone string, sent verdict, object *unstructured.Unstructured) {
	n.verdicts[zone] = nil
	if sent.revision() == revisionOf(object) {
		sent.Failure = cutZoneMessage(sent.Failure)
		n.verdicts[zone] = &sent
	}
}

// statusUpdate is what the collector has to write into an object.
type statusUpdate struct {
	// conditions are all conditions of the zones with a Lease. isChanged is false if the object has them already.
	conditions []metav1.Condition
	isChanged  bool
	// removed are the places of the conditions to remove, in ascending order.
	removed []int
}

// mergeInto decides how the conditions of an object change. A zone of which nothing is known keeps its condition.
func (n zoneNews) mergeInto(object *unstructured.Unstructured, now time.Time) statusUpdate {
	kind := object.GetKind()
	before := ConditionsOf(object)
	obsolete := n.ofRemovedZones(before, kind)
	var update statusUpdate
	for _, zone := range slices.Sorted(maps.Keys(n.verdicts)) {
		by := author{zone: zone, plugin: n.plugin}
		shown := meta.FindStatusCondition(before, by.conditionType(kind))
		v := n.verdicts[zone]
		switch {
		case v == nil && shown != nil && (n.withNodes.Has(zone) || shown.ObservedGeneration == object.GetGeneration()):
			obsolete.Delete(shown.Type) // a running zone without a node would send it again
			update.conditions = append(update.conditions, *shown)
		case v != nil && v.Withdrawn:
			obsolete.Insert(by.conditionType(kind))
		case v != nil:
			obsolete.Delete(by.conditionType(kind)) // a zone without a node reports just that
			update.conditions = append(update.conditions, transition(shown, v.condition(by, kind), now))
			update.isChanged = update.isChanged || !v.isShownBy(shown, by, object)
			earlier := author{zone: zone}
			if shown == nil && by.prefix(kind) != "" && isManagedBy(object, earlier.manager(kind)) {
				obsolete.Insert(earlier.conditionType(kind)) // as in withdrawSharedCondition
			}
		}
	}
	for i, c := range before {
		if obsolete.Has(c.Type) {
			update.removed = append(update.removed, i)
		}
	}
	return update
}

// ofRemovedZones returns the types of our conditions whose zone has no node.
func (n zoneNews) ofRemovedZones(conditions []metav1.Condition, kind string) sets.Set[string] {
	ours := author{plugin: n.plugin}.prefix(kind) + readyInZone
	removed := sets.New[string]()
	for _, c := range conditions {
		if strings.HasPrefix(c.Type, ours) {
			removed.Insert(c.Type)
		}
	}
	for zone := range n.withNodes {
		removed.Delete(author{zone: zone, plugin: n.plugin}.conditionType(kind))
	}
	return removed
}

// transition returns a condition with the time at which its status has last changed. shown may be nil.
func transition(shown *metav1.Condition, next metav1.Condition, now time.Time) metav1.Condition {
	next.LastTransitionTime = metav1.NewTime(now.UTC().Truncate(time.Second))
	if shown != nil && shown.Status == next.Status {
		next.LastTransitionTime = shown.LastTransitionTime
	}
	return next
}

// applyCollected writes the conditions of all zones with a Lease, unless the object has changed since it was read. It
// is an apply, like a zone's own write, so that the last writer of a condition owns all of its fields. OVN-Kubernetes'
// cluster manager erases the fields of one field manager after the other, and doesn't start if a part of a condition remains.
func (w *Writer) applyCollected(ctx context.Context, object *unstructured.Unstructured, conditions []metav1.Condition) error {
	patch := statusPatch(object, map[string]any{"conditions": conditions})
	patch.SetResourceVersion(object.GetResourceVersion())
	options := metav1.ApplyOptions{FieldManager: w.author.collectorManager(object.GetKind()), Force: true}
	_, err := w.resourceOf(object).ApplyStatus(ctx, object.GetName(), patch, options)
	return err
}

// removeConditionsAt removes the conditions at some places in ascending order, unless the object has changed since it
// was read. It returns the new object.
func (w *Writer) removeConditionsAt(ctx context.Context, object *unstructured.Unstructured, places []int) (*unstructured.Unstructured, error) {
	// Writing a resourceVersion that is out of date is a conflict.
	operations := []map[string]string{{"op": "replace", "path": "/metadata/resourceVersion", "value": object.GetResourceVersion()}}
	for _, place := range slices.Backward(places) {
		operations = append(operations, map[string]string{"op": "remove", "path": fmt.Sprintf("/status/conditions/%d", place)})
	}
	patch, err := json.Marshal(operations)
	if err != nil {
		return nil, err
	}
	return w.resourceOf(object).Patch(ctx, object.GetName(), types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
}
