// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnierr

import (
	"errors"
)

type reasonError struct {
	error
	reason string
}

func (e *reasonError) Unwrap() error { return e.error }

// WithReason marks the error of an ADD with the reason of its finding.
func WithReason(reason string, err error) error { return &reasonError{err, reason} }

// ReasonOf returns the outermost reason with which an error is marked, or "".
func ReasonOf(err error) string {
	if marked, ok := errors.AsType[*reasonError](err); ok {
		return marked.reason
	}
	return ""
}
