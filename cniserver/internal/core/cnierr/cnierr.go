// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnierr

import (
	"context"
	"errors"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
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
