// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"log/slog"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// comparer finds out whether attachments are as their ADDs have made them and their leases say now.
type comparer struct {
	leases   *leases.Manager
	devices  *podif.Devices
	vswitch  *vswitch.Switch
	pods     *podapi.Writer
	restorer *restorer
	log      *slog.Logger
}

// compare returns an error about the first thing of an attachment that is not as expected. Causes come before
// their effects.
func (c *comparer) compare(ctx context.Context, a state.Attachment) error {
	lease, ok := c.leases.Get(a)
	if !ok {
		return cnierr.Expect("lease of interface "+a.IfName, "one")
	}
	if err := podif.CheckOnNode(a); err != nil {
		return mismatch{err, trace.PartInterface}
	}
	if a.VM == "" {
		if err := podif.CheckInPod(a, lease); err != nil {
			return mismatch{err, partInPod(a, err)}
		}
	}
	if a.IsPassthrough() {
		if err := c.devices.CheckPassthrough(ctx, a.Device.PCI); err != nil {
			return mismatch{err, trace.PartInterface}
		}
	}
	if err := c.vswitch.CheckPort(ctx, a, lease); err != nil {
		return mismatch{err, trace.PartPort}
	}
	if err := c.vswitch.CheckInstalled(ctx, a); err != nil {
		return mismatch{err, trace.PartBinding}
	}
	return c.compareAnnotation(ctx, a)
}

// mismatch is an error of compare, with the value for trace.Check.Part.
type mismatch struct {
	error
	part string
}

func (m mismatch) Unwrap() error { return m.error }

// partInPod returns the part that an error of podif.CheckInPod is about.
func partInPod(a state.Attachment, err error) string {
	if _, missing := errors.AsType[podif.MissingAddressError](err); missing && a.External == nil {
		return trace.PartAddress
	}
	return trace.PartInterface
}

// compareAnnotation is compare for the attachment's entry in the pod's annotation. It
// succeeds if the API doesn't answer: that is no fault of the pod's network.
func (c *comparer) compareAnnotation(ctx context.Context, a state.Attachment) error {
	pod, err := c.pods.PodOf(ctx, a)
	if err != nil {
		c.log.Warn("can't check a pod's annotation", "pod", a.Namespace+"/"+a.Pod, "err", err)
		return nil
	}
	if pod == nil {
		return cnierr.Expect("pod with UID "+string(a.UID), "one")
	}
	value := c.pods.Annotation().Value(pod)
	if !c.restorer.isWrong(a, value) {
		return nil
	}
	found := cnierr.None
	if e, ok, err := podnet.EntryIn(value, a.NADKey); ok && err == nil {
		found = entryText(a, e)
	}
	return cnierr.Expect("annotation "+c.pods.Annotation().String(), entryText(a, c.pods.WithWallClock(c.restorer.entryWithoutRoutes(a))), found)
}

// entryText returns an annotation that has only this entry.
func entryText(a state.Attachment, e podnet.Entry) string {
	text, _ := podnet.WithEntry("", a.NADKey, e) // can't fail: there is nothing to parse
	return text
}
