// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// applySelection checks all fields of the pod's network selection element, and sets the address that the ADD
// must get. For a migration's target, a mistake is no error and is only returned in ignored, because it must not block
// the migration or a node drain.
func applySelection(a *state.Add, in planInput) (ignored []string, err error) {
	request := in.request
	ignored, fieldErr := request.element.Check()
	address, addressErr := request.element.RequestedAddress(request.runtime, a.Args["IP"])
	if address.Addr.IsValid() && !a.IsVM() && in.node.dhcpPlugin != "" {
		addressErr = fmt.Errorf("field ips: this node gets leases from the CNI dhcp plugin (--dhcp), which can't request %s: remove ips, and reserve the address on the DHCP server", address.Addr)
	}
	if address.Addr.IsValid() && !a.HasIPv4() {
		addressErr = fmt.Errorf("field ips: it asks for %s, but the network has no IPv4: ipam.ipv4 is off", address.Addr)
	}
	if address.Addr.IsValid() && a.StaticOnly {
		addressErr = fmt.Errorf("field ips: it asks a DHCP server for %s, but the network has none (ipam.ipv4 is static): remove ips, and use the annotation %s", address.Addr, selection.StaticAnnotation)
	}
	if err := cmp.Or(in.wrongNADName, fieldErr, addressErr); err != nil {
		if !a.IsMigrationTarget() {
			// Remedy: Correct the named field in the pod's [annotation `k8s.v1.cni.cncf.io/networks`](configuration.md#pods).
			return nil, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("pod %s/%s: network selection of %s: %w", a.Namespace, a.Pod, a.Conf.NADName, selection.Blame(err)))
		}
		ignored = append(ignored, fmt.Sprintf("the migration continues, but the VM's next start will fail: %v", err))
	}
	a.RequiredAddr = address.Addr
	a.RequiredPrefix = address.Prefix
	return ignored, nil
}

// reportIgnoredSelection creates an Event about the parts of the network selection that have no effect.
func (p *addPreparer) reportIgnoredSelection(ctx context.Context, in planInput, ignored []string) {
	p.pods.Event(ctx, newAttachment(in), corev1.EventTypeWarning, podevent.NetworkSelectionIgnored,
		fmt.Sprintf("network selection of %s: %s", in.conf.NADName, strings.Join(ignored, "; ")))
}
