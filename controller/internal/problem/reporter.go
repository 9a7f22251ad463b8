// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package problem

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Sink takes reports. It is the part of controller.FullSource that a Reporter needs.
type Sink interface {
	AnnotatedReport(ctx context.Context, kind, namespace, name string, problems map[string]string, annotations map[string]map[string]string) error
}

// Reporter has the problems of all objects by source, which is the check that found them. It
// reports the problems of an object when they change.
type Reporter struct {
	// Recorded gives the Events on pods the annotation podevent.RecordedAnnotation.
	Recorded bool
	// Observe gets the messages, by reason, of each object that Flush looks at, even if the report then fails. It may be nil.
	Observe func(o object.Ref, messages map[string]string)

	sink    Sink
	log     *slog.Logger
	total   *prometheus.CounterVec
	current *prometheus.GaugeVec

	bySource map[string][]Problem
	byObject map[object.Ref]map[string][]Problem // then by source
	dirty    map[object.Ref]bool
	reported map[object.Ref]map[string]string // messages by reason
}

// NewReporter returns a Reporter without problems. total counts the problems that begin or change, current those that
// exist. Both have the labels kind and reason.
func NewReporter(sink Sink, log *slog.Logger, total *prometheus.CounterVec, current *prometheus.GaugeVec) *Reporter {
	return &Reporter{
		sink:     sink,
		log:      log,
		total:    total,
		current:  current,
		bySource: map[string][]Problem{},
		byObject: map[object.Ref]map[string][]Problem{},
		dirty:    map[object.Ref]bool{},
		reported: map[object.Ref]map[string]string{},
	}
}

// Set replaces the problems that one source has found.
func (r *Reporter) Set(from string, problems []Problem) {
	for _, p := range r.bySource[from] {
		collections.Delete(r.byObject, p.Object, from)
		r.dirty[p.Object] = true
	}
	for _, p := range problems {
		collections.Put(r.byObject, p.Object, from, append(r.byObject[p.Object][from], p))
		r.dirty[p.Object] = true
	}
	if r.bySource[from] = problems; len(problems) == 0 {
		delete(r.bySource, from)
	}
}

// Track makes sure that an object is reported on at least once, so that reports of
// an earlier run are cleared.
func (r *Reporter) Track(o object.Ref) {
	if _, ok := r.reported[o]; !ok {
		r.dirty[o] = true
	}
}

// Resend makes sure that an object is reported on even if the report is the same. That shows that
// the object's latest version has been looked at.
func (r *Reporter) Resend(o object.Ref) {
	r.remember(o, nil)
	delete(r.reported, o)
	r.dirty[o] = true
}

// Pending reports whether Flush has something to do.
func (r *Reporter) Pending() bool { return len(r.dirty) > 0 }

// Flush reports the objects whose problems have changed. If a report fails,
// the next Flush tries again.
func (r *Reporter) Flush(ctx context.Context) {
	dirty := r.dirty
	r.dirty = map[object.Ref]bool{} // a map that had all objects once is slow to range over
	for o := range dirty {
		now := r.Messages(o)
		if r.Observe != nil {
			r.Observe(o, now)
		}
		before, known := r.reported[o]
		if known && maps.Equal(now, before) {
			continue
		}
		if err := r.send(ctx, o, now); err != nil {
			r.log.Warn("can't report the problems of an object; trying again", "object", o.String(), "problems", now, "err", err)
			r.dirty[o] = true
			continue
		}
		if len(now) > 0 || len(before) > 0 {
			r.log.Info("problems of an object changed", "object", o.String(), "problems", now)
		}
		for reason, message := range now {
			if before[reason] != message {
				r.total.WithLabelValues(o.Kind, reason).Inc()
			}
		}
		r.remember(o, now)
	}
}

// send reports the problems of an object, with their facts. A fact only repeats a part of
// its message, so it doesn't change unless the message does.
func (r *Reporter) send(ctx context.Context, o object.Ref, messages map[string]string) error {
	return r.sink.AnnotatedReport(ctx, o.Kind, o.Namespace, o.Name, messages, r.annotations(o))
}

// annotations returns the annotations for the Events of an object, by reason.
func (r *Reporter) annotations(o object.Ref) map[string]map[string]string {
	facts := map[string][]podevent.Fact{}
	for _, from := range slices.Sorted(maps.Keys(r.byObject[o])) {
		for _, p := range r.byObject[o][from] {
			if p.Fact != (podevent.Fact{}) {
				facts[p.Reason] = append(facts[p.Reason], p.Fact)
			}
		}
	}
	annotations := map[string]map[string]string{}
	for reason, list := range facts {
		annotations[reason] = podevent.Annotations(list)
	}
	if !r.Recorded || o.Kind != object.KindPod {
		return annotations
	}
	for reason := range r.Messages(o) {
		marked := map[string]string{podevent.RecordedAnnotation: "true"}
		if entryproblem.IsAdvisory(reason) && IsRecorded(reason) {
			marked[podevent.AdviceRecordedAnnotation] = "true"
		}
		maps.Copy(marked, annotations[reason])
		annotations[reason] = marked
	}
	return annotations
}

// IsRecorded reports whether a port's problems with this reason are written into its entry. A contest is not, because each
// retry of another pod's failing ADD would then cause two writes to the healthy pod.
func IsRecorded(reason string) bool { return reason != podevent.AddressContested }

// remember records what was reported on an object.
func (r *Reporter) remember(o object.Ref, now map[string]string) {
	for reason := range r.reported[o] {
		r.current.WithLabelValues(o.Kind, reason).Dec()
	}
	for reason := range now {
		r.current.WithLabelValues(o.Kind, reason).Inc()
	}
	if len(now) == 0 {
		now = nil
	}
	r.reported[o] = now
}

// Forget drops the record of an object that is gone and has no problems.
func (r *Reporter) Forget(o object.Ref) {
	if r.byObject[o] == nil && !r.dirty[o] {
		delete(r.reported, o)
	}
}

// OfKind returns the present problems of all objects of one kind, one for each reason.
func (r *Reporter) OfKind(kind string) (problems []Problem) {
	for o := range r.byObject {
		if o.Kind != kind {
			continue
		}
		for reason, message := range r.Messages(o) {
			problems = append(problems, New(o, reason, message))
		}
	}
	return problems
}

// Messages returns the present problems of an object, as messages by reason. Each is one short line.
func (r *Reporter) Messages(o object.Ref) map[string]string {
	messages := map[string][]string{}
	for _, from := range slices.Sorted(maps.Keys(r.byObject[o])) {
		for _, p := range r.byObject[o][from] {
			messages[p.Reason] = append(messages[p.Reason], p.Message)
		}
	}
	out := map[string]string{}
	for reason, m := range messages {
		out[reason] = plaintext.Line(strings.Join(limit.Few(m), "; "))
	}
	return out
}

// From returns the present problems that some sources have found with an object.
func (r *Reporter) From(o object.Ref, sources ...string) []Problem {
	var problems []Problem
	for _, from := range sources {
		problems = append(problems, r.byObject[o][from]...)
	}
	return problems
}
