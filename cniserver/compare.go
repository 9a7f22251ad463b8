// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"log/slog"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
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
	err := podif.CheckOnNode(a)
	if err == nil && a.VM == "" {
		err = podif.CheckInPod(a, lease)
	}
	if err == nil && a.IsPassthrough() {
		err = c.devices.CheckPassthrough(ctx, a.Device.PCI)
	}
	if err == nil {
		err = c.vswitch.CheckPort(ctx, a, lease)
	}
	if err == nil {
		err = c.compareAnnotation(ctx, a)
	}
	return err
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
