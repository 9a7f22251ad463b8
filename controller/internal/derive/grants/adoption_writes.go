// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
)

const (
	// retryWriteAfter is how long after a write the same record may be written again, unless the watch shows a change.
	retryWriteAfter = 5 * time.Second
	// forgetWriteAfter is how long the error of a write is kept if the write isn't repeated.
	forgetWriteAfter = time.Minute
)

// writeAttempt is the latest write of a record. It is immutable.
type writeAttempt struct {
	*derived.AdoptionWrite
	// ended is zero while the write is running.
	ended time.Time
	// repeated means that the watch has shown no change since an earlier write.
	repeated bool
	// err is why the latest write that has ended has failed.
	err error
}

// BeginWrite records that the controller is about to make a write.
func (ar *AdoptionRecords) BeginWrite(w *derived.AdoptionWrite) {
	at := AddrOf(w.Record)
	attempt := &writeAttempt{AdoptionWrite: w}
	if previous := ar.attempts.Peek(at); previous != nil {
		attempt.repeated, attempt.err = true, previous.err
	}
	ar.setAttempt(at, attempt)
	ar.derivations.Begin(at.key())
}

// EndWrite records the result of a write, and reports whether that is a failure. To lose a race against another zone is
// none, unless the watch never shows what that zone has written.
func (ar *AdoptionRecords) EndWrite(w *derived.AdoptionWrite, err error) (failed bool) {
	at := AddrOf(w.Record)
	attempt := ar.attempts.Peek(at)
	if attempt == nil || attempt.AdoptionWrite != w {
		return false // the watch was faster
	}
	lostRace := apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err)
	if lostRace && !attempt.repeated {
		err = nil
	}
	ar.setAttempt(at, &writeAttempt{AdoptionWrite: w, ended: ar.derivations.Now(), err: err})
	return err != nil
}

// setAttempt replaces the latest write of a record; nil removes it.
func (ar *AdoptionRecords) setAttempt(at AddrOnNetwork, attempt *writeAttempt) {
	old := ar.attempts.Peek(at)
	ar.attempts.Set(at, attempt, attempt != nil)
	if attempt != nil {
		ar.indexRecord(attempt.Record, +1)
	}
	if old != nil {
		ar.indexRecord(old.Record, -1)
	}
}

// PendingWrite returns the write of a record whose result the watch has yet to show, or nil. Meanwhile the record must
// not be written again.
func (ar *AdoptionRecords) PendingWrite(at AddrOnNetwork) *derived.AdoptionWrite {
	attempt := ar.attempts.Get(at)
	if attempt == nil || !attempt.ended.IsZero() && ar.derivations.Passed(attempt.ended.Add(retryWriteAfter)) {
		return nil
	}
	return attempt.AdoptionWrite
}

// WriteError returns why the latest write of a record has failed, or nil.
func (ar *AdoptionRecords) WriteError(at AddrOnNetwork) error {
	if attempt := ar.attempts.Get(at); attempt != nil {
		return attempt.err
	}
	return nil
}

// ForgetOldWrite removes a write that has ended long ago, and reports whether the record is left without any.
func (ar *AdoptionRecords) ForgetOldWrite(at AddrOnNetwork) (none bool) {
	attempt := ar.attempts.Get(at)
	if attempt != nil && (attempt.ended.IsZero() || !ar.derivations.Passed(attempt.ended.Add(forgetWriteAfter))) {
		return false
	}
	ar.setAttempt(at, nil)
	return true
}
