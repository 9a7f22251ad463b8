// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// nadReadTimeout limits the read of a NAD that an ADD can do without.
const nadReadTimeout = 2 * time.Second

// reportMissingDevice creates an Event if an attachment gets a veth pair, although its NAD names the resource of a device
// plugin. Multus then passes no deviceID, and reports nothing. The ADD goes on, because only a guest that expects the device fails.
func (p *addPreparer) reportMissingDevice(ctx context.Context, a *state.Add) {
	if a.HasVF() || a.IsTagged() || p.cfg.GetNAD == nil { // A trunk has checked the NADs of its VLANs.
		return
	}
	limited, cancel := context.WithTimeout(ctx, nadReadTimeout)
	defer cancel()
	namespace, name, _ := strings.Cut(a.Conf.NADName, "/")
	nad, err := p.cfg.GetNAD(limited, namespace, name)
	if err != nil {
		p.cfg.Log.Debug("can't check whether a NetworkAttachmentDefinition asks for a device", "network", a.Conf.NADName, "err", err)
		return
	}
	if !nadconfig.NamesDevices(nad.GetAnnotations()) {
		return
	}
	resource := nad.GetAnnotations()[noderesource.NADAnnotation]
	p.pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.DeviceNotAllocated, fmt.Sprintf(
		"network %s: interface %s is a veth pair, because no device of the resource %.100q came with it: %s", a.Network, a.IfName, resource, missingDeviceAdvice(a.IsVM())))
}

func missingDeviceAdvice(isVM bool) string {
	if isVM {
		return "a VM with the sriov binding can't start without one. Since version 1.9, KubeVirt doesn't request the resource by default: " +
			"install the network resources injector, or disable KubeVirt's feature gate ExternalNetResourceInjection, and restart the VM"
	}
	return "request one for each such interface in the resources.limits of a container, or install the network resources injector, and recreate the pod"
}
