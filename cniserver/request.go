// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// podRequest is what a pod and its runtime request for the interface of one call.
type podRequest struct {
	podnet.Request
	// selections holds all networks that the pod selects, and element the one of this interface.
	selections selection.Selections
	element    selection.Element
	runtime    nadconfig.Runtime
	bandwidth  podnet.Bandwidth
}

// readPodRequest reads the pod's network selection and bandwidth limits, and the MAC address that the runtime passes.
func readPodRequest(pod *corev1.Pod, nad string, c cniCall, runtime nadconfig.Runtime) (r podRequest, err error) {
	r = podRequest{selections: selection.Parse(pod.Annotations, pod.Namespace), runtime: runtime}
	r.element, r.Request, err = r.selections.For(nad, c.ifname)
	if err != nil {
		return r, err
	}
	if source, mac := runtimeMAC(c, runtime); mac != "" && r.MAC == nil {
		r.MAC, err = podnet.ParseMAC(mac)
		if err != nil {
			return r, fmt.Errorf("%s: %w", source, err)
		}
	}
	r.bandwidth, err = podnet.ParseBandwidth(pod.Annotations)
	return r, err
}

// runtimeMAC returns the MAC address that the runtime passes, if any, and where it passes it.
func runtimeMAC(c cniCall, runtime nadconfig.Runtime) (source, mac string) {
	if mac := c.args["MAC"]; mac != "" {
		return "CNI_ARGS: MAC", mac
	}
	return "runtimeConfig.mac", runtime.MAC
}

// reportAssumedMAC creates an Event that tells the owner of a VM which MAC address its NIC on the default network must
// have.
func (p *addPreparer) reportAssumedMAC(ctx context.Context, a state.Attachment) {
	p.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.GuestMACAssumed, fmt.Sprintf(
		"network %s: KubeVirt doesn't pass on the macAddress of a NIC on the default network. The port allows only %s: leave macAddress out, set it to that, or make the network a secondary one",
		a.Network, a.MAC))
}
