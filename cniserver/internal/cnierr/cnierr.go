// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/containernetworking/cni/pkg/types"
)

// failure is an error that has a CNI error code of its own.
type failure struct {
	code uint
	err  error
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

func fail(code uint, err error) error { return &failure{code: code, err: err} }

// cniError converts an error to a CNI error. It is the only place that does.
func cniError(err error) *types.Error {
	var f *failure
	switch {
	case errors.As(err, &f):
		return types.NewError(f.code, err.Error(), "")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return types.NewError(types.ErrTryAgainLater, err.Error(), "")
	default:
		return types.NewError(types.ErrInternal, err.Error(), "")
	}
}

// guarded returns what do returns, or an error if do panics, so that its caller undoes what has been done. do runs in
// a goroutine of its own. If it can't leave a pod's network namespace, its thread ends with it.
func guarded(log *slog.Logger, do func() error) error {
	done := make(chan error, 1)
	go func() {
		var err error
		defer func() {
			if p := recover(); p != nil {
				log.Error("the program has a fault", "panic", p, "stack", string(debug.Stack()))
				err = fmt.Errorf("panic: %v", p)
			}
			done <- err
		}()
		err = do()
	}()
	return <-done
}
