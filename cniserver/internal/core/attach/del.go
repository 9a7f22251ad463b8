// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/utils"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// Del detaches a pod. It records what can't be undone now, and backgroundRetrier does that later: an error would block
// the pod's deletion, and the runtime could do nothing about it. del fails only if it can't record what is left. It
// continues if the caller hangs up.
func (s *Attacher) Del(ctx context.Context, c cnicall.Call) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), delTimeout)
	defer cancel()
	err := s.detach(ctx, c.Attachment())
	if err == nil {
		return nil
	}
	defer s.retries.retrySoon(c.Key())
	s.log.Warn("can't detach a pod completely; will retry", "pod", c.Args["K8S_POD_NAMESPACE"]+"/"+c.Args["K8S_POD_NAME"], "sandbox", c.ContainerID, "ifname", c.IfName, "err", err)
	if a, ok := s.attachments.Get(c.Key()); ok && a.State == state.Leaving && s.attachments.Failure(c.Key()) == nil {
		return nil // backgroundRetrier finds the attachment's record, even after a restart
	}
	if noteErr := s.postponed.Put(c.Attachment()); noteErr != nil {
		return fmt.Errorf("%w; and can't save the DEL for a retry: %w", err, noteErr)
	}
	return nil
}

// detach undoes an attachment, and ends an ADD of it that
// is under way. It succeeds if there is nothing to undo.
func (s *Attacher) detach(ctx context.Context, on wire.Attachment) error {
	unlock, err := s.attachments.Preempt(ctx, state.Key(on.ContainerID, on.IfName), errDeleted)
	if err != nil {
		return err
	}
	defer unlock()
	return s.detachWithLockHeld(ctx, on)
}

// detachWithLockHeld undoes an attachment whose lock the caller holds. It works from the attachment's stored record. Without a
// record, it works from what Open vSwitch knows of the sandbox.
func (s *Attacher) detachWithLockHeld(ctx context.Context, on wire.Attachment) error {
	key := state.Key(on.ContainerID, on.IfName)
	if err := s.forEachVLAN(ctx, key, s.Del); err != nil {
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

// validAttachments is the field of a GC's configuration that lists the valid attachments.
const validAttachments = "cni.dev/valid-attachments"

// CollectGarbage handles a CNI GC. It undoes the network's attachments that the runtime doesn't list as valid (CNI
// specification 1.1.0, GC). It finds them in the node's stored records and in Open vSwitch. One that can't be undone
// doesn't stop the others; the error names each.
func (s *Attacher) CollectGarbage(ctx context.Context, c cnicall.Call) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gcTimeout)
	defer cancel()
	network, valid, err := parseGC(c.Config)
	if err != nil {
		return cnierr.WithCode(types.ErrInvalidNetworkConfig, err)
	}
	stale, errs := s.vswitch.AttachmentsOn(ctx, network)
	for _, a := range s.attachments.All() {
		if a.Network == network {
			stale[wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}] = true
		}
	}
	for on := range stale {
		if trunk.IsVLAN(on.IfName) {
			continue // the runtime doesn't know it, and it goes with its NIC
		}
		if a, ok := s.attachments.Get(state.Key(on.ContainerID, on.IfName)); valid[on] || ok && a.State == state.Adding {
			continue // it is valid, or its ADD is still under way
		}
		s.log.Info("removing an attachment that the runtime no longer lists as valid", "network", network, "sandbox", on.ContainerID, "ifname", on.IfName)
		errs = errors.Join(errs, s.detach(ctx, on))
	}
	return errs
}

// parseGC returns the network of a GC and the valid attachments. It fails if
// the list of these is missing, since the GC would then remove all attachments.
func parseGC(config []byte) (network string, valid map[wire.Attachment]bool, err error) {
	var conf types.NetConf
	var fields map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(config, &conf), json.Unmarshal(config, &fields)); err != nil {
		return "", nil, fmt.Errorf("network configuration: %w", err)
	}
	if err := utils.ValidateNetworkName(conf.Name); err != nil {
		return "", nil, fmt.Errorf("network configuration: name: Invalid value: %q: %w", conf.Name, err)
	}
	if _, ok := fields[validAttachments]; !ok {
		return "", nil, fmt.Errorf("network configuration: %s: Required value: a GC removes all attachments that are not in this list", validAttachments)
	}
	valid = map[wire.Attachment]bool{}
	for _, a := range conf.ValidAttachments {
		valid[wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}] = true
	}
	return conf.Name, valid, nil
}
