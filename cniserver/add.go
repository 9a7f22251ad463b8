// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// handleAdd attaches a pod to a network, and passes the result to
// deliver. If a step or deliver fails or panics, it undoes what it has done.
func (s *Server) handleAdd(ctx context.Context, c cniCall, deliver func(json.RawMessage) error) error {
	if trunk.IsVLAN(c.ifname) {
		// Remedy: Choose another `interface` in the pod's annotation `k8s.v1.cni.cncf.io/networks`.
		return cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_IFNAME %q: such names are reserved for the VLANs of trunks", c.ifname))
	}
	config, err := c.netConf(s.cfg.PluginType)
	if err != nil {
		return err
	}
	err = s.add(ctx, c, config, deliver)
	return withCause(err, dependency.From(ctx).States())
}

// add is handleAdd for a call of the runtime, or for a tagged VLAN.
func (s *Server) add(ctx context.Context, c cniCall, config nadconfig.Config, deliver func(json.RawMessage) error) error {
	defer func() { callNotesOf(ctx).network = cmp.Or(callNotesOf(ctx).network, config.Conf.NADName) }() // The preparation may fill it in.
	ctx, cancel := framebudget.WithTimeout(ctx, s.cfg.AddTimeout)
	defer cancel()
	unlock, err := s.attachments.Lock(ctx, c.key(), func(error) { cancel() })
	if err != nil {
		return err
	}
	defer unlock()
	conf := config.Conf
	if old, ok := s.attachments.Get(c.key()); ok && old.State == state.Live && podif.IsPlugged(old) && !s.postponed.Has(c.attachment()) {
		if err := s.completeTrunk(ctx, c, old); err != nil {
			return err
		}
		result, err := s.resultOfRepeatedAdd(ctx, old, conf)
		if err != nil {
			return err
		}
		return deliver(result)
	}
	forget := s.recent.AwaitTurn(ctx, c.args, c.ifname, conf)
	defer forget()
	leave, err := s.adds.waitForTurn(ctx, c.args["K8S_POD_NAMESPACE"]+"/"+conf.Name)
	if err != nil {
		return err
	}
	leave = sync.OnceFunc(leave)
	defer leave()
	return retryAfterDecline(ctx, func(last *conflictError) error { return s.attemptAdd(ctx, c, config, last, leave, deliver) })
}

// attemptAdd makes one attempt at an ADD. The caller holds the attachment's lock. last is the conflict that ended the
// previous attempt, or nil. endTurn lets the next ADD of its queue begin.
func (s *Server) attemptAdd(ctx context.Context, c cniCall, config nadconfig.Config, last *conflictError, endTurn func(), deliver func(json.RawMessage) error) error {
	if err := s.removeLeftovers(ctx, c); err != nil {
		return err
	}
	// Only a timeout matters here: an ovn-controller that isn't running computes all flows anew when it starts.
	if err := s.removals.await(ctx); errors.Is(err, context.DeadlineExceeded) {
		s.log.Warn("ovn-controller is busy, and may keep the port security of removed ports; continuing; make it recompute, or upgrade to OVN 25.03")
	}
	conf := config.Conf
	defer s.ports.Release(state.Attachment{ContainerID: c.containerID, IfName: c.ifname}) // even if prepare panics
	a, netns, err := s.preparer.prepare(ctx, c, config)
	s.recent.Begin(ctx, c.args, c.ifname, conf, err)
	if err != nil {
		return err
	}
	defer netns.Close()
	defer func() { callNotesOf(ctx).setAttachment(a.Attachment, a.Lease) }()
	if last != nil {
		a.Started = last.started // keep the first attempt's start: an older controller may not report a conflict twice
	}
	stopWatching := s.ovn.watchEntry(a, last != nil)
	defer stopWatching()
	defer func() {
		if left, ok := s.attachments.Get(a.Key()); ok && left.State != state.Live {
			s.retries.retrySoon(a.Key()) // the ADD has failed, and could not be undone completely
		}
	}()
	if err := s.runSteps(ctx, a, netns); err != nil {
		return fmt.Errorf("attach pod %s/%s to network %s: %w", a.Namespace, a.Pod, a.Network, err)
	}
	if err := s.attachments.Panics.Try("step", a.Key()+" deliver", func() error {
		endTurn() // the VLANs wait in other queues, in which an ADD may be waiting for this one
		if err := s.addVLANs(ctx, c, a.Attachment, a.VLANs); err != nil {
			s.recent.Begin(ctx, c.args, c.ifname, conf, err)
			return err
		}
		result, err := cniresult.Marshal(conf, a.Attachment, a.Lease, a.Routes)
		if err != nil {
			return err
		}
		return deliver(result)
	}); err != nil {
		err = errors.Join(err, s.forEachVLAN(ctx, a.Key(), s.handleDel))
		return s.rollBack(ctx, a.Attachment, s.steps(nil), err)
	}
	return nil
}

// removeLeftovers removes whatever would block an ADD: the remains of a failed ADD or of a network namespace that disappeared
// without a DEL, and whatever a postponed DEL should have removed.
func (s *Server) removeLeftovers(ctx context.Context, c cniCall) error {
	if _, ok := s.attachments.Get(c.key()); !ok && !s.postponed.Has(c.attachment()) {
		return nil
	}
	return s.detachWithLockHeld(ctx, c.attachment())
}

// resultOfRepeatedAdd returns the result of an ADD that has already succeeded, with the current lease.
func (s *Server) resultOfRepeatedAdd(ctx context.Context, a state.Attachment, conf *podnet.NetConf) (json.RawMessage, error) {
	lease, ok := s.leases.Get(a)
	callNotesOf(ctx).setAttachment(a, lease)
	if !ok {
		// Remedy: Check the DHCP server.
		return nil, cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("pod %s/%s has no lease on network %s at this moment", a.Namespace, a.Pod, a.Network))
	}
	if a.LacksIPv6() {
		// Remedy: Check the IPv6 router or the DHCPv6 server.
		return nil, cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("pod %s/%s has no IPv6 address on network %s at this moment", a.Namespace, a.Pod, a.Network))
	}
	routes, err := podif.RoutesInPod(a, lease)
	if err != nil {
		return nil, err
	}
	return cniresult.Marshal(conf, a, lease, routes)
}
