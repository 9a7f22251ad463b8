// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/unixsocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
)

// A daemon answers its probes and the command health before its first request to the Kubernetes API. Otherwise the kubelet
// would restart a daemon that only waits, and nobody could ask it what for.

// readiness returns an error while a daemon can't do its work.
type readiness = func(context.Context) error

// runFromStart is like run for a daemon that sets itself up in main. It is not ready until main has called started, and
// the given check decides from then on.
func (m *metricsServer) runFromStart(ctx context.Context, main func(ctx context.Context, started func(readiness)) error) error {
	var check atomic.Pointer[readiness]
	m.ready = func(ctx context.Context) error {
		if ready := check.Load(); ready != nil {
			return (*ready)(ctx)
		}
		return cmp.Or(m.dependencies.Readiness().Err(), errors.New("the daemon is starting"))
	}
	return m.run(ctx, func(ctx context.Context) error {
		return main(ctx, func(ready readiness) { check.Store(&ready) })
	})
}

// answerAsStandby lets "health" and "trace" ask a daemon what it is waiting for, beside the socket that it doesn't serve yet.
// That one is only for the leader among the controllers, since several may share a machine. The node daemon's may be
// OVN-Kubernetes' until the form is checked. An empty socket stands for none. stop may be called more than once.
func answerAsStandby(socket string, list *dependency.List, log *slog.Logger) (stop func()) {
	if socket == "" {
		return func() {}
	}
	listener, err := unixsocket.ListenFor(socket+tracesocket.StandbySuffix, log)
	if err != nil {
		log.Debug("can't listen on the standby's socket", "err", err)
		return func() {}
	}
	answer := func(context.Context, evidence.Question) evidence.Controller {
		return evidence.Controller{Dependencies: list.States(), Unchecked: list.Unchecked(), IsStandby: true}
	}
	go serve(context.Background(), listener, tracesocket.Handler(answer)) // It ends with the listener.
	return sync.OnceFunc(func() { _ = listener.Close() })
}
