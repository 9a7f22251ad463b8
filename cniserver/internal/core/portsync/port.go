// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portsync

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// restoreDelay is how long a port must be missing before it is restored. When ovnkube-node replaces a port, it deletes the old
// one a moment before it adds its own.
const restoreDelay = time.Second

// syncPort makes an attachment's port in Open vSwitch match its state. The error is vswitch.ErrPortLost if that takes restorePort.
func (s *Syncer) syncPort(ctx context.Context, a state.Attachment) error {
	return s.Switch.SyncPort(ctx, a, func() (vswitch.WantedPort, bool) { return s.wantedPort(a) })
}

// restorePort restores a lost port, unless its interface or its pod is gone. ovnkube-node deletes the ports of deleted pods, other
// than shielded ones. An API that doesn't answer delays only the records of older versions, which lack the bandwidth limits.
func (s *Syncer) restorePort(ctx context.Context, a state.Attachment) error {
	if !s.Interfaces.IsPlugged(a) {
		return nil
	}
	delay, cancel := context.WithTimeout(ctx, restoreDelay)
	defer cancel()
	if pod, err := s.Pods.PodOf(delay, a); err == nil && pod == nil && a.SandboxKey != vswitch.ShieldedSandboxKey {
		return nil
	}
	<-delay.Done()
	if err := s.syncPort(ctx, a); !errors.Is(err, vswitch.ErrPortLost) {
		return err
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

func (s *Syncer) hasEditedUplink(pod *corev1.Pod) func(state.Attachment) bool {
	uplinks := uplink.Field.Read(s.Pods.Annotation().Value(pod))
	return func(a state.Attachment) bool { return editedUplink(uplinks, a) != nil }
}

// editedUplink returns the uplink that the controller has written into an attachment's entry, or nil if the record has no other.
func editedUplink(uplinks map[string]*uplink.Settings, a state.Attachment) *uplink.Settings {
	written := uplinks[a.NADKey]
	if written == nil || !written.IsValid() || *written == a.Uplink() {
		return nil
	}
	return written
}

// followUplink copies an edit of the network into an attachment's record, from which probes, renewals and rules take it.
func (s *Syncer) followUplink(ctx context.Context, a state.Attachment) error {
	pod, err := s.Pods.PodOf(ctx, a)
	if err != nil || pod == nil || !a.IsLive() {
		return err
	}
	edited := editedUplink(uplink.Field.Read(s.Pods.Annotation().Value(pod)), a)
	if edited == nil {
		return nil
	}
	s.Log.Info("following an edit of the network", "pod", a.Namespace+"/"+a.Pod, "nad", a.NADKey, "from", a.Uplink(), "to", *edited)
	_, err = s.Ports.Records.Keep(a.Key(), a.WithUplink(*edited))
	s.Reconciler.Schedule(checkUplink, a.Key(), 0) // an update that has undone the edit meanwhile has matched the old record
	if a.IsVM() {
		s.Reconciler.Schedule(CheckEntry, a.Key(), 0) // the field nic names the VLAN
	}
	return err
}
