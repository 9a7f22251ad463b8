// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkInterval is how often a CHECK repeats its comparison while the attachment is not as expected.
const checkInterval = 100 * time.Millisecond

// Check handles a CNI CHECK, which includes the tagged VLANs of a NIC.
func (s *Attacher) Check(ctx context.Context, c cnicall.Call) error {
	if err := s.CheckAttachment(ctx, c); err != nil {
		return err
	}
	return s.forEachVLAN(ctx, c.Key(), s.CheckAttachment)
}

// CheckAttachment compares an attachment with what its ADD has configured and with its current lease. A
// change that is in progress, such as a renewal, has statusTimeout to finish.
func (s *Attacher) CheckAttachment(ctx context.Context, c cnicall.Call) error {
	if _, err := s.liveAttachment(c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return pollUntilOK(ctx, func() error {
		a, err := s.liveAttachment(c)
		if err != nil {
			return err
		}
		if err := s.comparer.findMismatch(ctx, a); err != nil {
			return fmt.Errorf("pod %s/%s on network %s: %w", a.Namespace, a.Pod, a.Network, err)
		}
		return nil
	})
}

// liveAttachment returns the attachment of a call. It fails unless the attachment's ADD has succeeded.
func (s *Attacher) liveAttachment(c cnicall.Call) (state.Attachment, error) {
	a, ok := s.attachments.Get(c.Key())
	if !ok || a.State != state.Live {
		// Remedy: If the pod is still running, recreate it.
		return a, cnierr.WithCode(types.ErrUnknownContainer, fmt.Errorf("container %q has no interface %q of this plugin", c.ContainerID, c.IfName))
	}
	return a, nil
}

// pollUntilOK calls look until it succeeds or ctx ends, and returns the last error. If ctx has interrupted the last call,
// it returns the error of the call before.
func pollUntilOK(ctx context.Context, look func() error) error {
	var wrong error
	_ = wait.PollUntilContextCancel(ctx, checkInterval, true, func(context.Context) (bool, error) {
		if err := look(); ctx.Err() == nil || wrong == nil {
			wrong = err
		}
		return wrong == nil, nil
	})
	return wrong
}

// attachmentChecker checks whether attachments still match what their ADDs have configured and their current leases.
type attachmentChecker struct {
	leases     *leases.Manager
	interfaces Interfaces
	vswitch    Switch
	pods       *podapi.Writer
	syncer     *portsync.Syncer
	log        *slog.Logger
}

// findMismatch returns an error about the first part of an attachment that is not as expected. It checks causes before their
// effects.
func (c *attachmentChecker) findMismatch(ctx context.Context, a state.Attachment) error {
	lease, ok := c.leases.Get(a)
	if !ok {
		return cnierr.Expect("lease of interface "+a.IfName, "one")
	}
	if err := cmp.Or(podif.CheckOnNode(a), podif.CheckTrunk(a)); err != nil {
		return MismatchError{err, evidence.PartInterface}
	}
	if !a.IsVM() {
		if err := podif.CheckInPod(a, lease); err != nil {
			return MismatchError{err, tracePartOfPodError(a, err)}
		}
	}
	if err := c.interfaces.CheckDriver(ctx, a); err != nil {
		return MismatchError{err, evidence.PartInterface}
	}
	if err := c.vswitch.CheckPort(ctx, a, lease); err != nil {
		return MismatchError{err, evidence.PartPort}
	}
	if err := c.vswitch.CheckInstalled(ctx, a); err != nil {
		return MismatchError{err, evidence.PartBinding}
	}
	return c.compareAnnotation(ctx, a)
}

// MismatchError is a difference that a CHECK has found, with the affected part of the attachment (evidence.Check.Part).
type MismatchError struct {
	error
	Part string
}

func (m MismatchError) Unwrap() error { return m.error }

// tracePartOfPodError returns the part of an attachment (evidence.Check.Part) that an error of podif.CheckInPod is about.
func tracePartOfPodError(a state.Attachment, err error) string {
	if _, missing := errors.AsType[podif.MissingAddressError](err); missing && a.AddressKind() != state.PodExternalDHCP {
		return evidence.PartAddress
	}
	return evidence.PartInterface
}

// compareAnnotation returns an error if the attachment's entry in the pod's annotation is not as expected. It
// succeeds if the API doesn't answer: that is no fault of the pod's network.
func (c *attachmentChecker) compareAnnotation(ctx context.Context, a state.Attachment) error {
	pod, err := c.pods.PodOf(ctx, a)
	if err != nil {
		c.log.Warn("can't check a pod's annotation", "pod", a.Namespace+"/"+a.Pod, "err", err)
		return nil
	}
	if pod == nil {
		return cnierr.Expect("pod with UID "+string(a.UID), "one")
	}
	value := c.pods.Annotation().Value(pod)
	if !c.syncer.IsEntryWrong(a, value) {
		return nil
	}
	found := cnierr.None
	if e, ok, err := podnet.EntryIn(value, a.NADKey); ok && err == nil {
		found = annotationWithOnlyEntry(a, e)
	}
	return cnierr.Expect("annotation "+c.pods.Annotation().String(), annotationWithOnlyEntry(a, c.pods.WithWallClock(c.syncer.ExpectedEntry(a))), found)
}

// annotationWithOnlyEntry returns an annotation that contains only this entry.
func annotationWithOnlyEntry(a state.Attachment, e podnet.Entry) string {
	text, _ := podnet.WithEntry("", a.NADKey, e) // can't fail: there is nothing to parse
	return text
}

// statusTimeout is the time limit of STATUS and CHECK, for example while they wait for Open vSwitch.
const statusTimeout = 2 * time.Second

// Status returns an error if an ADD on the network can't be served. It checks the configuration,
// the daemon's capabilities, Open vSwitch, and the bridge of the physical network if the node needs one.
// It ignores the list of dependencies, because a runtime may make the Node not ready for this error.
func (s *Attacher) Status(ctx context.Context, c cnicall.Call) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	config, err := c.NetConf(s.pluginType)
	if err != nil {
		return err
	}
	on := state.SegmentOf(config.Conf.Link())
	if err := addplan.CheckCapabilities(s.missing); err != nil {
		return cnierr.WithCode(wire.ErrNotAvailable, err)
	}
	err = s.vswitch.Ping(ctx)
	if err == nil {
		err = s.vswitch.NodeAccessTo(on).Check(ctx)
	}
	if err != nil {
		code := uint(wire.ErrNotAvailable)
		if len(s.leases.OnSegment(on)) > 0 {
			code = cnierr.ErrLimited // existing attachments depend on Open vSwitch and the bridge too
		}
		return cnierr.WithCode(code, err)
	}
	return nil
}
