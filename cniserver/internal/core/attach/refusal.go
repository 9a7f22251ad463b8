// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// refusal returns the error for a decision to fail.
func (q *inquiry) refusal(ctx context.Context, d newaddress.Decision) error {
	f := q.facts
	switch d.Reason {
	case newaddress.OutOfTime:
		if f.Flows.Reads == 0 {
			return ctx.Err()
		}
		return notAllowedError(f, ctx.Err())
	case newaddress.Dropped:
		return q.s.ovn.explain(ctx, q.add, notAllowedError(f, context.DeadlineExceeded))
	case newaddress.Unreadable:
		// Remedy: Check that the node can reach the API server.
		return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("can't read whether the controller lets the pod use address %s: %w", f.Addr, f.Report.Err))
	}
	return inUseError(q.conflict())
}

// conflict describes who has the address.
func (q *inquiry) conflict() *conflicts.Error {
	rejection := q.facts.Report.Rejection
	return &conflicts.Error{Addr: q.facts.Addr, Server: q.facts.Server, Problem: rejection.Text, Reserved: rejection.Reserved, Started: q.started}
}

func inUseError(conflict *conflicts.Error) error {
	return cnierr.WithReason(podevent.AddressInUse, conflict)
}

// notAllowedError is the error of a wait for OVN's flows that has ended.
func notAllowedError(f newaddress.Facts, ended error) error {
	if f.Flows.Err != nil {
		// Remedy: Check ovs-vswitchd and ovn-controller on the pod's node.
		return fmt.Errorf("can't see that OVN lets the pod use address %s: %v: %w", f.Addr, f.Flows.Err, ended)
	}
	// Remedy: Run `kubectl ovn-dhcp trace` for the pod, to see whether the controller or a part of OVN has failed.
	return cnierr.WithReason(podevent.PortOutOfDate, fmt.Errorf("OVN does not let the pod use address %s yet: %w", f.Addr, ended))
}

// portRejectionError is the error of an ADD whose MAC address or DHCP client identifier the controller rejects.
func portRejectionError(rejection *podapi.Rejection) error {
	code := uint(types.ErrTryAgainLater) // The other pod may end.
	if rejection.Holder == (podevent.Holder{}) {
		code = types.ErrInvalidNetworkConfig
	}
	// Remedy: Change or remove `mac` in the pod's annotation `k8s.v1.cni.cncf.io/networks`, or `macAddress` in the VM.
	err := cnierr.WithCode(code, fmt.Errorf("the pod needs a MAC address of its own; %w: %q", ErrReportedOnPod, rejection.Text))
	if rejection.ClientID != "" {
		// Remedy: Use `fromArg` in the NAD's `ipam.provide` to give each pod its own DHCP client identifier.
		err = cnierr.WithCode(code, fmt.Errorf("the pod needs a DHCP client identifier of its own; %w: %q", ErrReportedOnPod, rejection.Text))
	}
	return cnierr.Taken(cnierr.WithReason(podevent.ParseProblem(rejection.Text).Reason, err))
}
