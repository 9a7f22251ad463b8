// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
)

// handleDel detaches a pod. It records what can't be undone now, and backgroundRetrier does that later: an error would block
// the pod's deletion, and the runtime could do nothing about it. del fails only if it can't record what is left. It
// continues if the caller hangs up.
func (s *Server) handleDel(ctx context.Context, c cniCall) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), delTimeout)
	defer cancel()
	err := s.detach(ctx, c.attachment())
	if err == nil {
		return nil
	}
	defer s.retries.retrySoon(c.key())
	s.log.Warn("can't detach a pod completely; will retry", "pod", c.args["K8S_POD_NAMESPACE"]+"/"+c.args["K8S_POD_NAME"], "sandbox", c.containerID, "ifname", c.ifname, "err", err)
	if a, ok := s.attachments.Get(c.key()); ok && a.State == state.Leaving && s.attachments.Failure(c.key()) == nil {
		return nil // backgroundRetrier finds the attachment's record, even after a restart
	}
	if noteErr := s.postponed.Put(c.attachment()); noteErr != nil {
		return fmt.Errorf("%w; and can't save the DEL for a retry: %w", err, noteErr)
	}
	return nil
}

// detach undoes an attachment, and ends an ADD of it that
// is under way. It succeeds if there is nothing to undo.
func (s *Server) detach(ctx context.Context, on wire.Attachment) error {
	unlock, err := s.attachments.Preempt(ctx, state.Key(on.ContainerID, on.IfName), errDeleted)
	if err != nil {
		return err
	}
	defer unlock()
	return s.detachWithLockHeld(ctx, on)
}

// detachWithLockHeld undoes an attachment whose lock the caller holds. It works from the attachment's stored record. Without a
// record, it works from what Open vSwitch knows of the sandbox.
func (s *Server) detachWithLockHeld(ctx context.Context, on wire.Attachment) error {
	key := state.Key(on.ContainerID, on.IfName)
	if err := s.forEachVLAN(ctx, key, s.handleDel); err != nil {
		return err
	}
	if a, ok := s.attachments.Get(key); ok {
		a.NeverUsed = a.NeverUsed || s.guests.HasProvisionalLease(key)
		if err := s.undo(ctx, a, s.steps(nil)); err != nil {
			return fmt.Errorf("detach pod %s/%s from network %s: %w", a.Namespace, a.Pod, a.Network, err)
		}
		return s.postponed.Delete(on)
	}
	ctx, cancel := context.WithTimeout(ctx, undoStepTimeout)
	defer cancel()
	// The lease may still exist although the attachment's record is lost. It may belong to another pod by now, so it is
	// not released.
	if err := s.leases.Forget(ctx, key); err != nil {
		return err
	}
	names, err := s.vswitch.RemoveSandboxPorts(ctx, on.ContainerID, on.IfName)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := podif.DeleteVeth(name, podif.HostMAC(on.ContainerID, on.IfName)); err != nil {
			return err
		}
	}
	return s.postponed.Delete(on)
}

// errDeleted is the cause when a DEL ends an ADD.
//
// Remedy: Nothing.
var errDeleted = errors.New("canceled, because the container runtime is removing the pod's interface")
