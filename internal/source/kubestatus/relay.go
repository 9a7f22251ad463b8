// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	typedcoordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// Every zone watches every policy and QoS, and the API server can't leave changes of the status out of a watch. If each
// zone wrote its own condition, the watch events would grow with the square of the zones. So a zone puts its verdict
// into a Lease of its own, which only one zone watches. That zone is the collector (collector.go), and
// it writes the conditions of all zones at once.
//
// By default every zone sends a verdict, even if the object selects none of its pods. A true condition promises that a pod which
// starts or gets a label afterwards is protected, and only the zone knows that it has the object.
//
// Each zone remains responsible for its condition. It sees the status, and takes the next of these steps whenever the
// condition hasn't appeared in time. So no condition depends on a particular node, and an idle cluster makes no requests.
type deliveryStep int

const (
	// stepSend puts the verdict into the zone's Lease.
	stepSend deliveryStep = iota
	// stepTakeOver makes this zone the collector, unless another zone has just become that.
	stepTakeOver
	// stepDirect writes the condition into the object, as a controller without a relay does.
	stepDirect
)

// relayTimes are the waits of a relay. Tests shorten them.
type relayTimes struct {
	// The collector writes when no verdict on an object has come for the time quiet, and at the latest the time longest
	// after the first.
	quiet, longest time.Duration
	// patience is how long a zone waits after a step. It is well above longest.
	patience time.Duration
}

// after returns how long a zone waits for its condition after a step. A new collector gets more time, and each zone gives
// it a different time, because the API server is very slow with many simultaneous writes to one object.
func (t relayTimes) after(step deliveryStep) time.Duration {
	switch step {
	case stepTakeOver:
		return 2*t.patience + rand.N(2*t.patience)
	case stepDirect:
		return min(t.patience, errorPause) // a write that has failed is tried again after that interval
	}
	return t.patience
}

// delivery is a verdict on its way into an object's status.
type delivery struct {
	verdict verdict
	began   time.Time
	step    deliveryStep
	due     time.Time // of the next step
	arrived bool      // whether the status has shown the verdict
}

// relay gets the conditions of one zone into the status of policies and QoS.
type relay struct {
	writer    *Writer
	namespace string // of the Leases
	times     relayTimes

	start   func()        // closes started
	started chan struct{} // closed with the first policy or QoS; a cluster without any needs no Leases
	unsent  chan struct{} // signals that the zone's Lease is out of date
	overdue chan struct{} // signals that the collector seems to be gone

	rejected atomic.Bool // whether the API has rejected the Lease, which ends the use of the relay

	mu         sync.Mutex
	deliveries map[objectName]*delivery
}

// UseRelay has the conditions of all zones written together, by way of Leases in a namespace. The namespace must be the
// same in all zones. Without zones it has no effect. Call it before Run.
func (w *Writer) UseRelay(namespace string) {
	if w.author.zone == "" {
		return
	}
	started := make(chan struct{})
	w.relay = &relay{
		writer:     w,
		namespace:  namespace,
		times:      relayTimes{quiet: time.Second, longest: 10 * time.Second, patience: 20 * time.Second},
		start:      sync.OnceFunc(func() { close(started) }),
		started:    started,
		unsent:     make(chan struct{}, 1),
		overdue:    make(chan struct{}, 1),
		deliveries: map[objectName]*delivery{},
	}
}

// relays reports whether the conditions of a kind go through the relay. One that takes the place of ovnkube-controller's
// doesn't: only the zone's own field manager tells the two apart.
func (w *Writer) relays(kind string) bool {
	return w.relay != nil && !w.relay.rejected.Load() && !w.author.speaksForZone(kind)
}

// run keeps the zone's Lease up to date, and collects when it is this zone's turn, until ctx ends.
func (r *relay) run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-r.started:
	}
	var running sync.WaitGroup
	running.Go(func() { r.sendVerdicts(ctx) })
	running.Go(func() { r.collectInTurn(ctx) })
	running.Wait()
	return ctx.Err()
}

// deliver takes the step that is due for the zone's verdict on an object. It returns false if that is a direct write,
// which is left to the caller. It is called after each change of the object or the verdict, and when a step is due.
func (r *relay) deliver(object *unstructured.Unstructured, v verdict) (handled bool) {
	r.start()
	name := objectName{object.GetKind(), cache.MetaObjectToName(object)}
	shown := conditionOf(object, r.writer.author)
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	d := r.deliveries[name]
	isSame := d != nil && d.verdict == v
	switch {
	case r.rejected.Load():
		return false // giveUp has run since the caller's check, and hasn't seen this verdict
	case v.isShownBy(shown, r.writer.author, object) && isSame:
		d.arrived = true
		return true
	case v.isShownBy(shown, r.writer.author, object):
		r.cancel(name)
		return true
	case isSame && d.arrived && shown != nil:
		return true // another controller has overwritten the condition, and two writers must not take turns
	case !isSame || d.arrived:
		d = &delivery{verdict: v, began: now, step: stepSend}
		r.deliveries[name] = d
	case now.Before(d.due):
		r.awaitNextStep(name, d)
		return true
	default:
		d.step = min(d.step+1, stepDirect)
	}
	d.due = now.Add(r.times.after(d.step))
	r.awaitNextStep(name, d)
	switch d.step {
	case stepSend:
		signal(r.unsent)
	case stepTakeOver:
		signal(r.overdue)
	}
	return d.step != stepDirect
}

func (r *relay) awaitNextStep(name objectName, d *delivery) {
	if d.step != stepDirect {
		r.writer.conditions.AddAfter(name, time.Until(d.due))
	}
}

// cancel ends the delivery of a verdict that no longer holds, if there is one. r.mu is held.
func (r *relay) cancel(name objectName) {
	if r.deliveries[name] != nil {
		signal(r.unsent)
	}
	delete(r.deliveries, name)
}

// forget drops what is known of an object that is gone. A verdict in the Lease names the object's UID, and so can stay.
func (r *relay) forget(name objectName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.deliveries, name)
}

// signal wakes the reader of a channel with a capacity of one.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

const (
	// relayKey is the label of all Leases of the relay, whose value stands for the plugin type. It is also the annotation
	// in which a zone's Lease has a JSON list of sentVerdicts. The holder of each Lease is a zone.
	relayKey = "ovn-dhcp-ipam/conditions"
	// maxVerdictBytes keeps that list below the API's limit for annotations. What doesn't fit waits for the next write.
	maxVerdictBytes = 200_000
	// maxIdleBytes is the size up to which a list stays in the Lease after its verdicts have arrived, which saves a write
	// for each change. A longer list is cleared, because the collector keeps the Leases of all zones in memory.
	maxIdleBytes = 2000
	// sendPause is the least time between two writes of a zone's Lease, so that one write takes many verdicts.
	sendPause = 200 * time.Millisecond
)

// sentVerdict is a verdict in a zone's Lease.
type sentVerdict struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	verdict
	// Sent, in milliseconds since 1970, makes a verdict new to the collector when the zone has to repeat it.
	Sent int64 `json:"sent"`
}

// verdictsIn returns the verdicts in a zone's Lease.
func verdictsIn(lease *coordinationv1.Lease) (map[objectName]sentVerdict, error) {
	var list []sentVerdict
	if err := json.Unmarshal([]byte(lease.Annotations[relayKey]), &list); err != nil {
		return nil, fmt.Errorf("annotation %s of Lease %s: %w", relayKey, lease.Name, err)
	}
	verdicts := map[objectName]sentVerdict{}
	for _, v := range list {
		verdicts[objectName{v.Kind, cache.NewObjectName(v.Namespace, v.Name)}] = v
	}
	return verdicts, nil
}

// pendingVerdicts returns the annotation with the verdicts that the collector has yet to write. isComplete is false if
// some didn't fit. The shortest come first, so that one tenant's failures don't delay the conditions of others.
func (r *relay) pendingVerdicts() (annotation string, isComplete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var pending []string
	for name, d := range r.deliveries {
		if !d.arrived {
			text, _ := json.Marshal(sentVerdict{name.kind, name.Namespace, name.Name, d.verdict, d.began.UnixMilli()}) // can't fail with strings and numbers
			pending = append(pending, string(text))
		}
	}
	slices.SortFunc(pending, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	count, size := 0, 0
	for _, text := range pending {
		size += len(text) + 1
		if size > maxVerdictBytes {
			break
		}
		count++
	}
	return "[" + strings.Join(pending[:count], ",") + "]", count == len(pending)
}

// sendVerdicts creates the zone's Lease and keeps it up to date, until ctx ends or the API rejects it.
func (r *relay) sendVerdicts(ctx context.Context) {
	recheck := time.AfterFunc(r.times.longest, func() { signal(r.unsent) })
	recheck.Stop()
	defer recheck.Stop()
	var lease *coordinationv1.Lease
	for {
		verdicts, isComplete := r.pendingVerdicts()
		var err error
		lease, err = r.writeLease(ctx, lease, verdicts)
		pause := sendPause
		switch {
		case ctx.Err() != nil:
			return
		case apierrors.IsForbidden(err), apierrors.IsInvalid(err), isNamespaceMissing(err):
			r.giveUp(err)
			return
		case err != nil:
			r.writer.log.Warn("can't write the zone's conditions into its Lease; trying again", "err", err)
			pause = r.times.quiet
			signal(r.unsent)
		case !isComplete:
			pause = r.times.longest
			signal(r.unsent)
		case len(verdicts) > maxIdleBytes:
			recheck.Reset(r.times.longest)
		}
		if backoff.Sleep(ctx, pause) != nil || !awaitSignal(ctx, r.unsent) {
			return
		}
	}
}

// writeLease puts verdicts into the zone's Lease. known is the result of the previous call, which is nil after an error.
func (r *relay) writeLease(ctx context.Context, known *coordinationv1.Lease, verdicts string) (*coordinationv1.Lease, error) {
	want := r.newLease(r.zoneLeaseName())
	want.Annotations = map[string]string{relayKey: verdicts}
	var err error
	if known == nil {
		known, err = r.leases().Get(ctx, want.Name, metav1.GetOptions{})
	}
	switch {
	case apierrors.IsNotFound(err):
		known, err = r.leases().Create(ctx, want, metav1.CreateOptions{})
	case err == nil && known.Annotations[relayKey] != verdicts:
		want.ResourceVersion = known.ResourceVersion
		known, err = r.leases().Update(ctx, want, metav1.UpdateOptions{})
	}
	if err != nil {
		return nil, err
	}
	return known, nil
}

// giveUp has the zone write its conditions directly from now on.
func (r *relay) giveUp(why error) {
	r.writer.log.Warn("can't use Leases for conditions; this zone writes its own, which all other zones receive", "namespace", r.namespace, "err", why)
	r.rejected.Store(true)
	r.mu.Lock()
	defer r.mu.Unlock()
	for name := range r.deliveries {
		r.writer.conditions.Add(name)
	}
}

func isNamespaceMissing(err error) bool {
	status, ok := err.(apierrors.APIStatus)
	return ok && apierrors.IsNotFound(err) && status.Status().Details != nil && status.Status().Details.Kind == "namespaces"
}

func (r *relay) leases() typedcoordinationv1.LeaseInterface {
	return r.writer.typed.CoordinationV1().Leases(r.namespace)
}

// newLease returns a Lease of the relay that this zone holds as of now.
func (r *relay) newLease(name string) *coordinationv1.Lease {
	return &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{relayKey: r.pluginID()}},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: new(r.writer.author.zone), RenewTime: new(metav1.NowMicro())},
	}
}

// Names are hashes, because neither a zone nor a plugin type need be valid in the name or label of a Lease.
func (r *relay) pluginID() string           { return shortHash(r.writer.author.plugin) }
func (r *relay) collectorLeaseName() string { return "conditions-" + r.pluginID() + "-collector" }
func (r *relay) zoneLeaseName() string {
	return "conditions-" + r.pluginID() + "-" + shortHash(r.writer.author.zone)
}

func shortHash(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

func holderOf(lease *coordinationv1.Lease) string { return ptr.Deref(lease.Spec.HolderIdentity, "") }

// ageOf returns how long ago a Lease was written. A time in the future counts like one in the past, so that a wrong
// clock blocks nothing.
func ageOf(lease *coordinationv1.Lease) time.Duration {
	return time.Since(ptr.Deref(lease.Spec.RenewTime, metav1.MicroTime{}).Time).Abs()
}

// awaitSignal returns true after a signal, and false when ctx ends.
func awaitSignal(ctx context.Context, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
		return false
	case <-wake:
		return true
	}
}
