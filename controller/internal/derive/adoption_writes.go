// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// AdoptionVerb says what to do with the record of an adopted address.
type AdoptionVerb string

// The writes of a record. An update and a deletion depend on the record's version.
const (
	CreateRecord AdoptionVerb = "create"
	UpdateRecord AdoptionVerb = "update"
	DeleteRecord AdoptionVerb = "delete"
)

// AdoptionWrite is a write to the store of adopted addresses. The caller passes it to State.BeginAdoptionWrite, makes it,
// and passes the result to State.EndAdoptionWrite. The State itself changes only when the store's watch shows a change.
type AdoptionWrite struct {
	Verb   AdoptionVerb
	Record adopted.Record
}

const (
	// retryWriteAfter is how long after a write the same record may be written again, unless the watch shows a change.
	retryWriteAfter = 5 * time.Second
	// forgetWriteAfter is how long the error of a write is kept if the write isn't repeated.
	forgetWriteAfter = time.Minute
)

// writeAttempt is the latest write of a record. It is immutable.
type writeAttempt struct {
	*AdoptionWrite
	// ended is zero while the write is running.
	ended time.Time
	// repeated means that the watch has shown no change since an earlier write.
	repeated bool
	// err is why the latest write that has ended has failed.
	err error
}

func (ar *adoptionRecords) beginWrite(w *AdoptionWrite) {
	at := addrOf(w.Record)
	attempt := &writeAttempt{AdoptionWrite: w}
	if previous := ar.attempts.Peek(at); previous != nil {
		attempt.repeated, attempt.err = true, previous.err
	}
	ar.setAttempt(at, attempt)
	ar.derivations.Begin(at.key())
}

// endWrite records the result of a write, and reports whether that is a failure. To lose a race against another zone is
// none, unless the watch never shows what that zone has written.
func (ar *adoptionRecords) endWrite(w *AdoptionWrite, err error) (failed bool) {
	at := addrOf(w.Record)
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
func (ar *adoptionRecords) setAttempt(at addrOnNetwork, attempt *writeAttempt) {
	old := ar.attempts.Peek(at)
	ar.attempts.Set(at, attempt, attempt != nil)
	if attempt != nil {
		ar.indexRecord(attempt.Record, +1)
	}
	if old != nil {
		ar.indexRecord(old.Record, -1)
	}
}

// pendingWrite returns the write of a record whose result the watch has yet to show, or nil. Meanwhile the record must
// not be written again.
func (ar *adoptionRecords) pendingWrite(at addrOnNetwork) *AdoptionWrite {
	attempt := ar.attempts.Get(at)
	if attempt == nil || !attempt.ended.IsZero() && ar.derivations.Passed(attempt.ended.Add(retryWriteAfter)) {
		return nil
	}
	return attempt.AdoptionWrite
}

// writeError returns why the latest write of a record has failed, or nil.
func (ar *adoptionRecords) writeError(at addrOnNetwork) error {
	if attempt := ar.attempts.Get(at); attempt != nil {
		return attempt.err
	}
	return nil
}

// forgetOldWrite removes a write that has ended long ago, and reports whether the record is left without any.
func (ar *adoptionRecords) forgetOldWrite(at addrOnNetwork) (none bool) {
	attempt := ar.attempts.Get(at)
	if attempt != nil && (attempt.ended.IsZero() || !ar.derivations.Passed(attempt.ended.Add(forgetWriteAfter))) {
		return false
	}
	ar.setAttempt(at, nil)
	return true
}
