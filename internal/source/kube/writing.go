// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// attemptTimeout ends a request that the server, which allows a write 34 seconds, has failed to end.
const attemptTimeout = 40 * time.Second

// attempt makes a request, and reports a success, or an error that counts, to the list of dependencies.
func attempt(ctx context.Context, name dependency.Name, what string, counts func(error) bool, send func(context.Context) error) error {
	if ctx.Err() != nil {
		return send(ctx) // It fails through no fault of the API.
	}
	a := dependency.From(ctx).Begin(name, what)
	defer a.Close()
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	err := send(ctx)
	if err == nil || counts(err) {
		a.Report(err)
	}
	return err
}

func write(ctx context.Context, what string, counts func(error) bool, send func(context.Context) error) error {
	return attempt(ctx, dependency.APIWrite, what, counts, send)
}

// isOutage reports whether a request has failed whatever its content was. A webhook that is down causes an internal error.
func isOutage(err error) bool {
	answer, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		return !errors.Is(err, context.Canceled)
	}
	s := answer.Status()
	return s.Reason == metav1.StatusReasonInternalError || s.Reason == metav1.StatusReasonServerTimeout ||
		s.Code > http.StatusInternalServerError || s.Code == http.StatusUnauthorized || s.Code == http.StatusTooManyRequests
}

// isRefusedRead reports whether the server answers, but not with the object. Open watches go on while it throttles requests or
// has lost etcd, but they do show a lost connection.
func isRefusedRead(err error) bool {
	answer, ok := errors.AsType[*apierrors.StatusError](err)
	return ok && (answer.Status().Code >= http.StatusTooManyRequests || apierrors.IsUnauthorized(err) || apierrors.IsForbidden(err))
}

// refusals tells the refusal of all tenants' objects from that of one tenant's.
type refusals struct {
	mu sync.Mutex
	// denied has the objects whose last write admission control may lately have denied or held up.
	denied map[objectName]denial
}

type denial struct {
	err error
	at  time.Time
}

func (d denial) hasLapsed() bool { return time.Since(d.at) > dependency.LongestRetry }

// counts reports whether the error of a write is a fault of the daemon's access. A webhook or policy may apply to one
// namespace alone. So an error that it can cause, even by being down or slow, counts only if another namespace has one too.
// That includes a missing right, since a webhook's refusal can have the same form.
func (r *refusals) counts(o objectName, err error) bool {
	answer, isAnswer := errors.AsType[*apierrors.StatusError](err)
	switch {
	case !isAnswer && !errors.Is(err, context.DeadlineExceeded):
		return isOutage(err)
	case apierrors.IsUnauthorized(err), apierrors.IsTooManyRequests(err):
		return true
	case isAnswer && !isDenial(answer.Status()):
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.denied == nil {
		r.denied = map[objectName]denial{}
	}
	maps.DeleteFunc(r.denied, func(_ objectName, d denial) bool { return d.hasLapsed() })
	r.denied[o] = denial{err, time.Now()}
	for other := range r.denied {
		if other.kind == o.kind && other.Namespace != o.Namespace {
			return true
		}
	}
	return false
}

// write makes a write of a tenant's object. Of the errors that count, it reports only those that also matter.
func (r *refusals) write(ctx context.Context, what string, o objectName, matters func(error) bool, send func(context.Context) error) error {
	err := write(ctx, what, func(err error) bool { return matters(err) && r.counts(o, err) }, send)
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.denied, o)
	}
	return err
}

// DeniedWrite returns when and why admission control has denied the last write of a pod, if it has lately done so.
func (c *Client) DeniedWrite(namespace, name string) (time.Time, error) {
	c.refusals.mu.Lock()
	defer c.refusals.mu.Unlock()
	d := c.refusals.denied[objectName{"Pod", cache.NewObjectName(namespace, name)}]
	if d.hasLapsed() {
		return time.Time{}, nil
	}
	return d.at, fmt.Errorf("write this pod: %w", d.err)
}

// isDenial is false if the pod is gone, has changed, or would become invalid or too large.
func isDenial(s metav1.Status) bool {
	switch s.Code {
	case http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge:
		return false
	case http.StatusUnprocessableEntity: // A patch whose test fails has no cause, and an invalid pod has a field.
		return s.Details != nil && slices.ContainsFunc(s.Details.Causes, func(c metav1.StatusCause) bool { return c.Field == "" })
	}
	return true
}
