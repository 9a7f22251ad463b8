// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// An ADD whose own MAC address could be a virtual one reads its pod after firstRejectionRead, and then at intervals that
// grow to longestRejectionRead.
const firstRejectionRead, longestRejectionRead = 200 * time.Millisecond, 2 * time.Second

// awaitVirtualMACRejection returns an error as soon as the controller reports that the attachment's own MAC address is
// granted as a virtual one. Unlike a conflict with another pod, which may be ending, that isn't worth waiting for. It
// returns nil when ctx ends, and at once for a MAC address that can't be granted.
func (o *ovnWaiter) awaitVirtualMACRejection(ctx context.Context, a state.Attachment) error {
	if !podnet.IsVirtualMAC(a.HardwareAddr()) {
		return nil
	}
	for try := 0; backoff.Sleep(ctx, backoff.Delay(firstRejectionRead, longestRejectionRead, try)) == nil; try++ {
		pod, _ := o.pods.PodOf(ctx, a) // after an error, the next read may succeed
		if pod == nil {
			continue
		}
		for _, p := range entryproblem.Controller.Read(o.pods.Annotation().Value(pod))[a.NADKey].Problems {
			if p.Reason == podevent.MACAddressInUse && strings.HasSuffix(p.Message, podevent.AsVirtualMAC) {
				problem := podevent.NewProblem(p.Reason, p.Message, nil)
				// Remedy: Remove `mac` from the network selection, or `macAddress` from the VM's interface. The members of a virtual IP
				// [ask for a virtual MAC address](../guides/appliances.md#share-a-virtual-mac-address) with an annotation.
				return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("the pod needs a MAC address of its own; %w: %q", diag.ErrReportedOnPod, problem))
			}
		}
	}
	return nil
}
