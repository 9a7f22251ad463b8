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
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/dependency"
)

// write makes a write, and reports a success, or an error that counts, to the list of dependencies.
func write(ctx context.Context, what string, counts func(error) bool, send func() error) error {
	if ctx.Err() != nil {
		return send() // It fails through no fault of the API.
	}
	attempt := dependency.From(ctx).Begin(dependency.APIWrite, what)
	defer attempt.Close()
	err := send()
	if err == nil || counts(err) {
		attempt.Report(err)
	}
	return err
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

// podRefusals tells the refusal of all pods from that of one tenant's.
type podRefusals struct {
	mu sync.Mutex
	// denied has the pods whose last write admission control has lately denied.
	denied map[types.NamespacedName]denial
}

type denial struct {
	err error
	at  time.Time
}

func (d denial) hasLapsed() bool { return time.Since(d.at) > dependency.LongestRetry }

// counts reports whether the error of a pod's write is a fault of the daemon's access. A denial by admission control is
// one only if another namespace has lately had one too.
func (p *podRefusals) counts(pod types.NamespacedName, err error) bool {
	answer, ok := errors.AsType[*apierrors.StatusError](err)
	if isOutage(err) || ok && lacksRight(answer.Status()) {
		return true
	}
	if !ok || !isDenial(answer.Status()) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.denied == nil {
		p.denied = map[types.NamespacedName]denial{}
	}
	maps.DeleteFunc(p.denied, func(_ types.NamespacedName, d denial) bool { return d.hasLapsed() })
	p.denied[pod] = denial{err, time.Now()}
	for other := range p.denied {
		if other.Namespace != pod.Namespace {
			return true
		}
	}
	return false
}

func (p *podRefusals) forget(pod types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.denied, pod)
}

// DeniedWrite returns when and why admission control has denied the last write of a pod, if it has lately done so.
func (c *Client) DeniedWrite(namespace, name string) (time.Time, error) {
	c.podRefusals.mu.Lock()
	defer c.podRefusals.mu.Unlock()
	d := c.podRefusals.denied[types.NamespacedName{Namespace: namespace, Name: name}]
	if d.hasLapsed() {
		return time.Time{}, nil
	}
	return d.at, fmt.Errorf("write this pod: %w", d.err)
}

// lacksRight recognizes the authorizer's refusal. That of an admission policy has a cause, and a webhook's has no details.
func lacksRight(s metav1.Status) bool {
	isFromServer := func(c metav1.StatusCause) bool { return c.Type != metav1.CauseTypeUnexpectedServerResponse }
	return s.Code == http.StatusForbidden && s.Details != nil && !slices.ContainsFunc(s.Details.Causes, isFromServer)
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
