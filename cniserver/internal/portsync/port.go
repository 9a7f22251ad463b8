// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portsync

import (
	"context"
	"errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// syncPort makes an attachment's port in Open vSwitch match its state. It restores a lost port if the interface still exists.
func (s *Syncer) syncPort(ctx context.Context, a state.Attachment) error {
	err := s.Switch.SyncPort(ctx, a, func() (vswitch.WantedPort, bool) { return s.wantedPort(a) })
	if !errors.Is(err, vswitch.ErrPortLost) {
		return err
	}
	if exists, err := s.Interfaces.Exists(a); !exists {
		return err // nil if the interface went with its port, as in a reboot
	}
	limits, err := s.limitsOf(ctx, a)
	if limits == nil {
		return err
	}
	err = s.Switch.SyncPort(ctx, a, func() (vswitch.WantedPort, bool) {
		w, ok := s.wantedPort(a)
		w.Limits = limits
		w.MayRestore = true
		return w, ok
	})
	if err == nil {
		s.Log.Warn("the OVS port of a running pod was deleted or changed; it has been restored", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName)
	}
	return err
}

// wantedPort returns false if the attachment is gone, or a newer one has taken its place.
func (s *Syncer) wantedPort(a state.Attachment) (vswitch.WantedPort, bool) {
	p, ok := s.Ports.Live(a.Key())
	if !ok || p.HostIfName != a.HostIfName || s.Ports.Records.IsReplaced(p.Attachment) {
		return vswitch.WantedPort{}, false
	}
	if p.UsesObservedGuestAddress() {
		return vswitch.WantedPort{Attachment: p.Attachment, IPv4: p.Watched.State.Published.Addr, KeepsIPv4: p.AwaitsMigration()}, true
	}
	return vswitch.WantedPort{Attachment: p.Attachment, IPv4: p.Lease.Addr, KeepsIPv4: p.IsLeaseUnknown()}, true
}

// limitsOf returns an attachment's bandwidth limits. For the record of an older version it reads the pod, and returns nil if
// that is gone.
func (s *Syncer) limitsOf(ctx context.Context, a state.Attachment) (*state.Limits, error) {
	if a.Limits != nil {
		return a.Limits, nil
	}
	pod, err := s.Pods.PodOf(ctx, a)
	if err != nil || pod == nil {
		return nil, err
	}
	limits, _ := podnet.ParseBandwidth(pod.Annotations) // a value that became invalid after the ADD counts as no limit
	return new(state.Limits(limits)), nil
}
