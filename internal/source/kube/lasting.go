// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"math/rand/v2"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// Kubernetes deletes an Event an hour after its last change, by default. So an object's problems are reported again
// after 20 to 30 minutes, as long as they last. That is done for one object at a time, with a pause after each.
const (
	againAfter  = 20 * time.Minute
	againSpread = 10 * time.Minute
	againPause  = 100 * time.Millisecond
)

// reportAgain reports problems that last, until ctx ends. Where the Event still exists, the recorder raises its count.
func (s *Source) reportAgain(ctx context.Context) error {
	context.AfterFunc(ctx, s.lasting.ShutDown)
	for {
		o, ended := s.lasting.Get()
		if ended || ctx.Err() != nil {
			return ctx.Err()
		}
		s.mu.Lock()
		if problems, tell := s.reported[o], s.teller(o); tell != nil && len(problems.messages) > 0 {
			for reason, message := range problems.messages {
				tell(corev1.EventTypeWarning, reason, message, problems.annotations[reason])
			}
			s.lasting.AddAfter(o, againAfter+rand.N(againSpread))
		}
		s.mu.Unlock()
		_ = backoff.Sleep(ctx, againPause)
		s.lasting.Done(o)
	}
}
