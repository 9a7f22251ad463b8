// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcoordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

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
