// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// addRejections tells the running ADDs when the controller reports that no pod can have one of their addresses, so that they
// needn't wait for their timeout. The reports come from the watch of the node's pods, and so cost no request. The zero
// value is ready for use.
type addRejections struct {
	mu   sync.Mutex
	adds map[*state.Add]*watchedAdd
}

type watchedAdd struct {
	uid         ktypes.UID
	nadKey, mac string
	// problems are the controller's latest problems with the attachment.
	problems []entryproblem.Problem
	// macRejected ends when the MAC address is rejected. Its cause is the ADD's error.
	macRejected context.Context
	rejectMAC   context.CancelCauseFunc
}

// watch collects the reports about an ADD until stop is called.
func (r *addRejections) watch(a *state.Add) (stop func()) {
	w := &watchedAdd{uid: a.UID, nadKey: a.NADKey, mac: a.HardwareAddr().String()}
	w.macRejected, w.rejectMAC = context.WithCancelCause(context.Background())
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.adds == nil {
		r.adds = map[*state.Add]*watchedAdd{}
	}
	r.adds[a] = w
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.adds, a)
	}
}

func (r *addRejections) onPodUpdate(pod *corev1.Pod, key podnet.AnnotationKey) {
	reports := entryproblem.Controller.Read(key.Value(pod))
	uid := podnet.UID(pod)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.adds {
		if w.uid != uid {
			continue
		}
		w.problems = reports[w.nadKey].Problems
		if problem, ok := w.rejectionOf(w.mac); ok {
			// Remedy: Change or remove `mac` in the network selection, or `macAddress` in the VM's interface. It belongs to
			// [a node](addresses.md#addresses-of-nodes), a router, or the members of a virtual IP, who
			// [ask for a virtual MAC address](../guides/appliances.md#share-a-virtual-mac-address) with an annotation.
			w.rejectMAC(cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("the pod needs a MAC address of its own; %w: %q", diag.ErrReportedOnPod, problem)))
		}
	}
}

func (w *watchedAdd) rejectionOf(address string) (podevent.Problem, bool) {
	i := slices.IndexFunc(w.problems, func(p entryproblem.Problem) bool { return p.Reserved == address })
	if i < 0 {
		return podevent.Problem{}, false
	}
	return podevent.NewProblem(w.problems[i].Reason, w.problems[i].Message, nil), true
}

// ofLease returns the controller's report that no pod can have the address which a watched ADD has leased.
func (r *addRejections) ofLease(a *state.Add) (podevent.Problem, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.adds[a].rejectionOf(a.Lease.Addr.Addr().String())
}

// unlessMACRejected wraps a step that waits for the controller, so that it fails as soon as the MAC address is rejected.
func (s *attacher) unlessMACRejected(wait func(context.Context, *state.Add) error) func(context.Context, *state.Add) error {
	return func(ctx context.Context, a *state.Add) error {
		rejected := s.ovn.rejections.macRejected(a)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stop := context.AfterFunc(rejected, cancel)
		defer stop()
		err := wait(ctx, a)
		if err != nil && rejected.Err() != nil {
			return context.Cause(rejected)
		}
		return err
	}
}

func (r *addRejections) macRejected(a *state.Add) context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.adds[a].macRejected
}
