// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// WarnOmittedRoutes creates an Event about the routes of a lease that are not in the pod, if there are any.
func (w *Writer) WarnOmittedRoutes(ctx context.Context, a state.Attachment, omitted []string) {
	if len(omitted) == 0 {
		return
	}
	w.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPRouteOmitted, fmt.Sprintf("the pod doesn't get these routes of its lease on network %s: %s", a.Network, joinLimited(omitted, "; ")))
}

// maxListedValues is how many values an Event lists: a server can send hundreds.
const maxListedValues = 8

// FormatField formats a setting and its values for the message of an Event.
func FormatField(name string, values []string) string {
	if len(values) == 0 {
		return "no " + name
	}
	return name + " " + joinLimited(values, " and ")
}

// joinLimited joins the first maxListedValues values, and says how many more there are.
func joinLimited(values []string, separator string) string {
	text := strings.Join(values[:min(len(values), maxListedValues)], separator)
	if more := len(values) - maxListedValues; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// WarnOmittedOptions creates an Event about the DHCP options that OVN can't pass on to a guest, unless they were the
// same in the old lease.
func (w *Writer) WarnOmittedOptions(ctx context.Context, a state.Attachment, old, now dhcp.Lease) {
	_, before := buildOVNAnswer(old, a.MTU)
	_, omitted := buildOVNAnswer(now, a.MTU)
	if !a.OVNAnswersGuest() || len(omitted) == 0 || slices.Equal(before, omitted) {
		return
	}
	w.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPOptionOmitted, fmt.Sprintf(
		"OVN can't pass %d DHCP option values to the guest on network %s: %s", len(omitted), a.Network, joinLimited(omitted, "; ")))
}

// Event creates an Event on the pod, in a large cluster perhaps later. It only logs a failure: the caller must not repeat what the Event is about.
func (w *Writer) Event(ctx context.Context, a state.Attachment, eventType, reason, message string) {
	w.EventAboutMAC(ctx, a, "", eventType, reason, message)
}

// EventAboutMAC is like Event, but its facts also name a further MAC address behind the attachment, unless that is "".
func (w *Writer) EventAboutMAC(ctx context.Context, a state.Attachment, mac, eventType, reason, message string) {
	w.EventWithFact(ctx, a, podevent.Fact{Attachment: a.NADKey, MAC: mac}, eventType, reason, message)
}

// EventWithFact is like Event. fact is a podevent.Fact, or a struct that embeds one.
func (w *Writer) EventWithFact(ctx context.Context, a state.Attachment, fact any, eventType, reason, message string) {
	message = plaintext.Line(message)
	w.events.WithLabelValues(eventType, reason).Inc()
	facts, _ := json.Marshal([]any{fact}) // Strings, addresses and times can always be encoded.
	annotations := map[string]string{podevent.FactsAnnotation: string(facts), podevent.NetworkAnnotation: a.Network}
	create := func(ctx context.Context) error {
		return w.api.AnnotatedEvent(ctx, a.Namespace, a.Pod, a.UID, eventType, reason, message, annotations)
	}
	var err error
	if w.queue != nil && a.IsLive() && w.IsClusterLarge(ctx) {
		w.queue.add(a.Key(), create)
	} else {
		err = create(ctx)
	}
	w.log.Log(ctx, LogLevel(eventType), "event on a pod", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "reason", reason, "message", message, "err", err)
}

// LogLevel returns the level at which the log repeats an Event of some type.
func LogLevel(eventType string) slog.Level {
	if eventType == corev1.EventTypeWarning {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

const (
	checkEvents reconcile.Name = "create waiting events"
	// maxWaitingEvents is how many Events of one attachment can wait. Older ones are only in the log.
	maxWaitingEvents = 8
)

// eventQueue holds the Events of running workloads in a large cluster. They have turns of their own, and so delay no entry.
type eventQueue struct {
	turns      *Turns
	reconciler *reconcile.Reconciler

	mu      sync.Mutex
	waiting map[string][]createEvent // by the attachment's key
}

type createEvent func(context.Context) error

// PaceEvents registers the check that creates waiting Events. Without this call, none waits.
func (w *Writer) PaceEvents(r *reconcile.Reconciler) {
	w.queue = &eventQueue{turns: newTurns(w.size), reconciler: r, waiting: map[string][]createEvent{}}
	r.Register(reconcile.Check{
		Name: checkEvents, Run: w.queue.createDue,
		Unlocked: true, WithoutRecord: true,
		Failure: "can't create an event on a pod",
	})
}

func (q *eventQueue) add(key string, create createEvent) {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := append(q.waiting[key], create)
	q.waiting[key] = all[max(len(all)-maxWaitingEvents, 0):]
	q.reconciler.Schedule(checkEvents, key, 0)
}

// createDue creates one of an attachment's Events in each of its turns. It drops those of an attachment that is gone.
func (q *eventQueue) createDue(ctx context.Context, a state.Attachment) (time.Duration, error) {
	for q.hasAny(a.Key()) {
		if !a.IsLive() {
			q.takeOldest(a.Key())
			continue
		}
		if delay := q.turns.DelayFor(ctx, a.Key(), a.Namespace, false); delay > 0 {
			return delay, nil
		}
		create := q.takeOldest(a.Key())
		if err := create(ctx); err != nil {
			return reconcile.Done, err
		}
	}
	return reconcile.Done, nil
}

func (q *eventQueue) hasAny(key string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting[key]) > 0
}

func (q *eventQueue) takeOldest(key string) createEvent {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.waiting[key]
	q.waiting[key] = all[1:]
	if len(all) == 1 {
		delete(q.waiting, key)
	}
	return all[0]
}
