// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// CheckGrantable returns an error if an attachment's request would be rejected even after a further grant for it.
func (arb *Arbiter) CheckGrantable(p *input.Pod, e input.Entry, network string, request *podnet.Static) error {
	e.Static = request
	for _, a := range request.Virtual {
		if arb.IsOthersGatewayOrServer(e, network, a) {
			return UnusableError{a, ErrGatewayOrServer}
		}
		if err := cmp.Or(arb.checkSharerLimit(e, a), arb.Admit(e, network, portaddr.Request(portaddr.Virtual, a))); err != nil {
			return err
		}
	}
	if request.Appliance != nil {
		if err := arb.fitPrivileges(e.Key, p, e, network, &podnet.ApplianceGrant{Privileges: request.Appliance.Privileges}); err != nil {
			return err
		}
	}
	return arb.ranges.CheckProposable(network, e.Key.Namespace(), request, granttext.SubnetsOf(e.Addrs))
}
