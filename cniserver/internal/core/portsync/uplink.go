// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portsync

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
)

// editedUplink returns the uplink that the controller has written into an attachment's entry, or nil if the record has no other.
func (s *Syncer) editedUplink(pod *corev1.Pod, a state.Attachment) *uplink.Settings {
	written := uplink.Field.Read(s.Pods.Annotation().Value(pod))[a.NADKey]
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
	edited := s.editedUplink(pod, a)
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
