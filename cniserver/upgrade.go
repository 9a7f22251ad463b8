// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// needsPortUpgrade reports whether an attachment's port was created by a version without vswitch.ShieldedSandboxKey.
func (s *Server) needsPortUpgrade(a state.Attachment) bool {
	return a.SandboxKey == "" && a.State == state.Live && !s.attachments.IsReplaced(a)
}

// upgradePort upgrades such a port, once. It also restores what ovnkube-node has already removed from it.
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
	if a.SandboxKey == vswitch.ShieldedSandboxKey {
		if err := s.protectPortFromOVNKubeCleanup(ctx, a, limits); err != nil {
			return reconcile.Done, err
		}
	}
	return reconcile.Done, s.attachments.Put(a.Key(), a)
}

// protectPortFromOVNKubeCleanup sets vswitch.ShieldedSandboxKey and the bandwidth limit on an attachment's port.
// It can be repeated after any error.
func (s *Server) protectPortFromOVNKubeCleanup(ctx context.Context, a state.Attachment, limits podnet.Bandwidth) error {
	exists, err := s.vswitch.HasInterface(ctx, a.HostIfName)
	if err != nil {
		return err
	}
	if !exists {
		if there, err := s.interfaces.Exists(a); !there {
			return err // nil if the interface went with its port, as in a reboot
		}
		s.log.Warn("the OVS port of a running pod was deleted; restoring it", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName)
		// The ingress limit follows below, since the deleted port may have left its QoS behind.
		if err := s.vswitch.AddPort(ctx, &state.Add{Attachment: a, Bandwidth: podnet.Bandwidth{Egress: limits.Egress}}); err != nil {
			return err
		}
	}
	return s.vswitch.ProtectPortFromOVNKube(ctx, a, limits, s.leases.SyncPort)
}
