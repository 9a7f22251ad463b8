// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file has the migrations that need the pod or the kernel. internal/core/state/migrate.go has the others, and lists all.

// portUpgradeCheck returns the work that brings a port of format 2 or earlier up to date.
func (s *Server) portUpgradeCheck() reconcile.Check {
	return reconcile.Check{
		Name: "upgrade port", Run: s.upgradePort,
		DueOnSurvey: s.needsPortUpgrade,
		Failure:     "can't protect an OVS port from being deleted by OVN-Kubernetes; will retry",
	}
}

// needsPortUpgrade reports whether an attachment's port was created by a version without vswitch.ShieldedSandboxKey.
func (s *Server) needsPortUpgrade(a state.Attachment) bool {
	return a.SandboxKey == "" && a.State == state.Live && !s.attachments.IsReplaced(a)
}

// upgradePort completes the record of such a port, once. The port then follows the record.
func (s *Server) upgradePort(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	if !s.needsPortUpgrade(a) {
		return reconcile.Done, nil
	}
	pod, err := s.pods.PodOf(ctx, a)
	if err != nil {
		return reconcile.Done, err
	}
	if pod == nil {
		return state.RetryInterval, nil // until its DEL comes, or a static pod's new mirror pod
	}
	limits, _ := podnet.ParseBandwidth(pod.Annotations) // a value that became invalid after the ADD counts as no limit
	a.SandboxKey = vswitch.SandboxKeyFor(pod, limits)
	a.Limits = new(state.Limits(limits))
	return reconcile.Done, s.attachments.Put(a.Key(), a)
}

// disableNodeEndIPStacks turns off the node's IP stack on the host-side interfaces of the pods that a daemon of format 3 or
// earlier has attached.
func (s *Server) disableNodeEndIPStacks() {
	s.attachments.Survey(func(a state.Attachment) {
		if a.State != state.Live {
			return
		}
		if err := podif.DisableNodeEndIPStack(a); err != nil {
			s.log.Warn("can't turn off the node's IP stack on the node's end of a pod's interface", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
		}
	})
}
