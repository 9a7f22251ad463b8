// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

const (
	// stopCheckInterval is how often an informer is asked whether it has stopped. It doesn't tell its handlers.
	stopCheckInterval = time.Second
	// syncWarningInterval is how often an informer that hasn't synced is logged.
	syncWarningInterval = 30 * time.Second
)

// UseInformer has s take the objects of a kind from the host's informer, in place of a watch of its own.
// Call it before Run.
func (s *Source) UseInformer(kind string, informer cache.SharedInformer) {
	objects := newStore()
	run := func(ctx context.Context) error {
		err := s.client.followInformer(ctx, kind, informer, objects)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return fmt.Errorf("%s informer: %w", kind, err)
	}
	s.followed[kind] = followed{store: objects, run: run, mayLackStatus: true}
}

// notification is a call of an informer's handler.
type notification struct {
	object  any // may be a tombstone if deleted is set
	deleted bool
}

// followInformer keeps s in step with an informer until ctx ends, the informer stops, or an object can't be converted.
// Only this goroutine changes s: an informer may still call a handler that was removed.
func (c *Client) followInformer(ctx context.Context, kind string, informer cache.SharedInformer, s *store) error {
	notifications := make(chan notification) // unbuffered, so that all objects are stored before the sync is seen
	done := make(chan struct{})
	defer close(done)
	registration, err := informer.AddEventHandlerWithResyncPeriod(forwardTo(notifications, done), 0)
	if err != nil {
		return err
	}
	defer informer.RemoveEventHandler(registration) // fails only for a registration that it hasn't made

	use := dependency.From(ctx).Track(dependency.APIRead)
	defer use.Close()
	use.Expect(syncWarningInterval, fmt.Errorf("the %s informer has not synced", kind))
	synced := registration.HasSyncedChecker().Done()
	syncWarning := time.Tick(syncWarningInterval)
	stopCheck := time.Tick(stopCheckInterval)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case n := <-notifications:
			if err := n.apply(kind, s); err != nil {
				return err
			}
		case <-synced:
			synced = nil
			syncWarning = nil
			use.Report(nil)
			s.filled()
		case <-syncWarning:
			c.log.Warn("an informer hasn't synced, so nothing is written; is it started, and may it list?", "kind", kind)
		case <-stopCheck:
			if informer.IsStopped() {
				return errors.New("it has stopped")
			}
		}
	}
}

// forwardTo returns a handler that sends its calls to a channel until done is closed.
func forwardTo(notifications chan<- notification, done <-chan struct{}) cache.ResourceEventHandler {
	send := func(n notification) {
		select {
		case notifications <- n:
		case <-done:
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { send(notification{object: object}) },
		UpdateFunc: func(_, object any) { send(notification{object: object}) },
		DeleteFunc: func(object any) { send(notification{object: object, deleted: true}) },
	}
}

// apply stores or deletes the object. After an error s is unchanged.
func (n notification) apply(kind string, s *store) error {
	name, err := cache.DeletionHandlingObjectToName(n.object)
	if err != nil {
		return err
	}
	if n.deleted {
		return s.Delete(&metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name})
	}
	object, err := convert(kind, n.object)
	if err != nil {
		return fmt.Errorf("convert %s: %w", name, err)
	}
	return s.Update(object)
}
