// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnierr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// ErrLimited is the CNI error code which says, in addition to wire.ErrNotAvailable, that existing attachments may not
// work either.
const ErrLimited = 51

// Error is an error that has a CNI error code of its own.
type Error struct {
	Code uint
	err  error
}

func (f *Error) Error() string { return f.err.Error() }
func (f *Error) Unwrap() error { return f.err }

// WithCode gives err a CNI error code.
func WithCode(code uint, err error) error { return &Error{Code: code, err: err} }

// Convert converts an error to a CNI error. It is the only place that does. The message is one short line.
func Convert(err error) *types.Error {
	message := plaintext.Line(strings.ReplaceAll(err.Error(), context.DeadlineExceeded.Error(), "timed out"))
	var f *Error
	switch {
	case errors.As(err, &f):
		return types.NewError(f.Code, message, "")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return types.NewError(types.ErrTryAgainLater, message, "")
	default:
		return types.NewError(types.ErrInternal, message, "")
	}
}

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

type takenError struct{ error }

func (e *takenError) Unwrap() error { return e.error }

// Taken marks the error of an ADD that asks for an address or identifier that somebody else has. Other pods can still start.
func Taken(err error) error { return &takenError{err} }

// IsTaken reports whether Taken has marked an error.
func IsTaken(err error) bool {
	_, ok := errors.AsType[*takenError](err)
	return ok
}

// None is the text for something that is missing.
const None = "none"

// Expect returns an error unless expected is one of the values in found.
func Expect(what, expected string, found ...string) error {
	if slices.Contains(found, expected) {
		return nil
	}
	return fmt.Errorf("%s: expected %s, found %s", what, expected, cmp.Or(strings.Join(found, ", "), None))
}

type refusalError struct {
	error
	refusal evidence.Refusal
}

func (e *refusalError) Unwrap() error { return e.error }

// Refused marks the error of an ADD for which the pod's own request is to blame, and gives it the code of an invalid configuration.
func Refused(refusal evidence.Refusal, err error) error {
	return WithCode(types.ErrInvalidNetworkConfig, &refusalError{err, refusal})
}

// RefusalOf returns the value with which Refused has marked an error, or "".
func RefusalOf(err error) evidence.Refusal {
	if marked, ok := errors.AsType[*refusalError](err); ok {
		return marked.refusal
	}
	return ""
}
