// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnierr

import "errors"

type takenError struct{ error }

func (e *takenError) Unwrap() error { return e.error }

// Taken marks the error of an ADD that asks for an address or identifier that somebody else has. Other pods can still start.
func Taken(err error) error { return &takenError{err} }

// IsTaken reports whether Taken has marked an error.
func IsTaken(err error) bool {
	_, ok := errors.AsType[*takenError](err)
	return ok
}
