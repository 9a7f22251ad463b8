// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"errors"
	"time"
)

// ErrBusy reports that a call, such as an ADD that takes long, still holds the lock of an attachment.
var ErrBusy = errors.New("another CNI call for the attachment is still running")

// WithLock locks an attachment, and calls work if the attachment still has a record. timeout applies to the wait for
// the lock, and again to the work. A panic of work becomes an error.
func (s *Store) WithLock(ctx context.Context, key string, timeout time.Duration, work func(context.Context, Attachment) error) error {
	waiting, stop := context.WithTimeoutCause(ctx, timeout, ErrBusy)
	defer stop()
	unlock, err := s.Lock(waiting, key, nil)
	if err != nil {
		return err
	}
	defer unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if a, ok := s.Get(key); ok {
		return s.Panics.Try("check", key, func() error { return work(ctx, a) })
	}
	return nil
}

// Contain calls do, which works on one attachment, and needs no other reaction to a panic than its report. work is as in
// panics.Catcher.Do.
func (s *Store) Contain(work, key string, do func()) { _ = s.Panics.Do(work, key, do) }

// Survey calls look for each attachment, without its lock. A panic ends only that call.
func (s *Store) Survey(look func(Attachment)) {
	for key, a := range s.All() {
		s.Contain("survey", key, func() { look(a) })
	}
}

const (
	// Workers is how many attachments a check works on at the same time. WorkTimeout bounds
	// each, so that a slow one doesn't hold up the others.
	Workers     = 4
	WorkTimeout = 10 * time.Second
	// RetryInterval is the longest time between retries of failed work on an attachment.
	RetryInterval = 10 * time.Second
	// SurveyInterval is how often the node looks for work that no event announces, such as rules that were flushed.
	SurveyInterval = 5 * time.Second
	// UndoTimeout bounds the undo of work that has failed, such as an ADD.
	UndoTimeout = 15 * time.Second
)
