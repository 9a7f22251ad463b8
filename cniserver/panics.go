// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// panicEventInterval is the minimum time between two Events about the panics of one attachment.
	panicEventInterval = 10 * time.Minute
	// maxWaitingPanics is how many Events may wait for the API. A further one is made up for when its panic recurs.
	maxWaitingPanics = 256
)

// panicReporter records Events on the pods whose work has panicked. It does that in the background, because a panic may
// be contained with locks held, or before the API is reachable.
type panicReporter struct {
	attachments *state.Store
	pods        *podapi.Writer
	waiting     chan *attachmentPanic

	mu       sync.Mutex
	reported map[string]time.Time // by the attachment's key
}

type attachmentPanic struct {
	attachment state.Attachment
	bug        error
}

func newPanicReporter(attachments *state.Store, pods *podapi.Writer) *panicReporter {
	return &panicReporter{attachments: attachments, pods: pods, waiting: make(chan *attachmentPanic, maxWaitingPanics), reported: map[string]time.Time{}}
}

// onPanic reports a panic if the first word of its subject is the key of an attachment's record.
func (r *panicReporter) onPanic(subject string, bug error) {
	key, _, _ := strings.Cut(subject, " ")
	if a, ok := r.attachments.Get(key); ok {
		r.report(a, bug)
	}
}

// reportCall reports a panic of a CNI call that names a pod. The attachment needs no record.
func (r *panicReporter) reportCall(c cnicall.Call, bug error) {
	name, uid, err := c.PodName()
	if err != nil {
		return
	}
	r.report(state.Attachment{ContainerID: c.ContainerID, IfName: c.IfName, Namespace: name.Namespace, Pod: name.Name, UID: uid}, bug)
}

// report queues an Event, unless the attachment has had one recently. It doesn't block.
func (r *panicReporter) report(a state.Attachment, bug error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.reported, func(_ string, at time.Time) bool { return time.Since(at) >= panicEventInterval })
	if _, isRecent := r.reported[a.Key()]; isRecent {
		return
	}
	select {
	case r.waiting <- &attachmentPanic{a, bug}:
		r.reported[a.Key()] = time.Now()
	default:
	}
}

// run records the Events until ctx ends.
func (r *panicReporter) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case p := <-r.waiting:
			r.attachments.Contain("event", p.attachment.Key(), func() { r.recordEvent(ctx, p) })
		}
	}
}

func (r *panicReporter) recordEvent(ctx context.Context, p *attachmentPanic) {
	ctx, cancel := context.WithTimeout(ctx, state.WorkTimeout)
	defer cancel()
	message := fmt.Sprintf("the node daemon's work on interface %s has failed: %v", p.attachment.IfName, p.bug)
	r.pods.Event(ctx, p.attachment, corev1.EventTypeWarning, podevent.InternalError, message)
}
