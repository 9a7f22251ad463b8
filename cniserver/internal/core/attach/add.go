// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Add attaches a pod to a network, and passes the result to
// deliver. If a step or deliver fails or panics, it undoes what it has done.
func (s *Attacher) Add(ctx context.Context, c cnicall.Call, deliver func(json.RawMessage) error) error {
	if trunk.IsVLAN(c.IfName) {
		// Remedy: Choose another `interface` in the pod's annotation `k8s.v1.cni.cncf.io/networks`.
		return cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_IFNAME %q: such names are reserved for the VLANs of trunks", c.IfName))
	}
	config, err := c.NetConf(s.pluginType)
	if err != nil {
		return err
	}
	err = s.add(ctx, c, config, deliver)
	return withCause(err, dependency.From(ctx).States())
}

// add is Add for a call of the runtime, or for a tagged VLAN.
func (s *Attacher) add(ctx context.Context, c cnicall.Call, config nadconfig.Config, deliver func(json.RawMessage) error) error {
	defer func() { cnicall.NotesOf(ctx).Network = cmp.Or(cnicall.NotesOf(ctx).Network, config.Conf.NADName) }() // The preparation may fill it in.
	ctx, cancel := s.adds.WithTimeout(ctx, c.ContainerID, s.addTimeout)
	defer cancel()
	unlock, err := s.attachments.Lock(ctx, c.Key(), func(error) { cancel() })
	if err != nil {
		return err
	}
	defer unlock()
	conf := config.Conf
	if old, ok := s.attachments.Get(c.Key()); ok && old.State == state.Live && podif.IsPlugged(old) && !s.postponed.Has(c.Attachment()) {
		if err := s.completeTrunk(ctx, c, old); err != nil {
			return err
		}
		result, err := s.resultOfRepeatedAdd(ctx, old, conf)
		if err != nil {
			return err
		}
		return deliver(result)
	}
	forget := s.hooks.Queued(ctx, c.Args, c.IfName, conf)
	defer forget()
	leave, err := s.adds.WaitForTurn(ctx, c.Args["K8S_POD_NAMESPACE"]+"/"+conf.Name)
	if err != nil {
		return err
	}
	leave = sync.OnceFunc(leave)
	defer leave()
	return conflicts.Retry(ctx, func(last *conflicts.Error) error { return s.attemptAdd(ctx, c, config, last, leave, deliver) })
}

// attemptAdd makes one attempt at an ADD. The caller holds the attachment's lock. last is the conflict that ended the
// previous attempt, or nil. endTurn lets the next ADD of its queue begin.
func (s *Attacher) attemptAdd(ctx context.Context, c cnicall.Call, config nadconfig.Config, last *conflicts.Error, endTurn func(), deliver func(json.RawMessage) error) error {
	if err := s.removeLeftovers(ctx, c); err != nil {
		return err
	}
	// Only a timeout matters here: an ovn-controller that isn't running computes all flows anew when it starts.
	if err := s.removals.await(ctx); errors.Is(err, context.DeadlineExceeded) {
		s.log.Warn("ovn-controller is busy, and may keep the port security of removed ports; continuing; make it recompute, or upgrade to OVN 25.03")
	}
	conf := config.Conf
	defer s.ports.Release(state.Attachment{ContainerID: c.ContainerID, IfName: c.IfName}) // even if prepare panics
	a, netns, err := s.preparer.Prepare(ctx, c, config)
	s.hooks.Began(ctx, c.Args, c.IfName, conf, err)
	if err != nil {
		return err
	}
	defer netns.Close()
	defer func() { cnicall.NotesOf(ctx).SetAttachment(a.Attachment, a.Lease) }()
	if last != nil {
		a.Declined = last.Addr
		a.Started = last.Started // A controller that reports only in Events may not report a conflict twice.
	}
	stopWatching := s.entries.watch(a, s.pods.ProblemsIn(a.ReadPod, a.NADKey))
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
			s.hooks.Began(ctx, c.Args, c.IfName, conf, err)
			return err
		}
		result, err := cniresult.Marshal(conf, a.Attachment, a.Lease, a.Routes)
		if err != nil {
			return err
		}
		return deliver(result)
	}); err != nil {
		err = errors.Join(err, s.forEachVLAN(ctx, a.Key(), s.Del))
		return s.rollBack(ctx, a.Attachment, s.steps(nil), err)
	}
	return nil
}

// removeLeftovers removes whatever would block an ADD: the remains of a failed ADD or of a network namespace that disappeared
// without a DEL, and whatever a postponed DEL should have removed.
func (s *Attacher) removeLeftovers(ctx context.Context, c cnicall.Call) error {
	if _, ok := s.attachments.Get(c.Key()); !ok && !s.postponed.Has(c.Attachment()) {
		return nil
	}
	return s.detachWithLockHeld(ctx, c.Attachment())
}

// resultOfRepeatedAdd returns the result of an ADD that has already succeeded, with the current lease.
func (s *Attacher) resultOfRepeatedAdd(ctx context.Context, a state.Attachment, conf *podnet.NetConf) (json.RawMessage, error) {
	lease, ok := s.leases.Get(a)
	cnicall.NotesOf(ctx).SetAttachment(a, lease)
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
