// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ErrReportedOnPod marks the error of an ADD that quotes problems which the controller has reported.
var ErrReportedOnPod = errors.New("reported on the pod")

// StepError is the error of a step, with the ADD as it was then.
type StepError struct {
	Attachment state.Attachment
	Add        evidence.Add
	err        error
}

func (e *StepError) Error() string { return e.Add.Step + ": " + e.err.Error() }

func (e *StepError) Unwrap() error { return e.err }

// VLANError is the error of a tagged VLAN's ADD, with that VLAN's network.
type VLANError struct {
	Err  error
	Conf *podnet.NetConf
}

func (e *VLANError) Error() string { return e.Err.Error() }
func (e *VLANError) Unwrap() error { return e.Err }

// DescribeFailure returns what an error shows about an ADD that has just failed at a step, or for "" before its first one.
func DescribeFailure(a *state.Add, step string, err error) evidence.Add {
	now := time.Now()
	failure := cnierr.Convert(leases.WithoutConclusion(err))
	return evidence.Add{
		UID: a.UID, Began: now, Ended: now, Step: step, MAC: a.MAC, Error: failure.Msg, Reason: cnierr.ReasonOf(err),
		ReportedOnPod:    errors.Is(err, ErrReportedOnPod),
		InvalidSelection: selection.IsBlamed(err),
		InvalidConfig:    step == "" && failure.Code == types.ErrInvalidNetworkConfig,
		Refusal:          cnierr.RefusalOf(err),
		NodeFull:         errors.Is(err, portlimit.ErrFull),
		DHCP:             leases.ExchangeOf(a, err),
	}
}

// withCause puts the first of the PortFaults before the error of an ADD that has waited in vain.
// An ADD gets the errors of the API and the disk itself, and the list's may name another tenant's pod.
func withCause(err error, all dependency.States) error {
	causes := all.PortFaults()
	if len(causes) == 0 || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	// Error: the node daemon has no working ovn-controller
	// Error: the node daemon has no working ovs-vswitchd
	// Error: the node daemon can't use the database of Open vSwitch
	// Error: the node daemon has no usable chassis
	// Remedy: Repair Open vSwitch or ovn-controller on the pod's node.
	err = fmt.Errorf("the node daemon %s: %s; %w", causes[0].Name.Problem(), causes[0].LastError, err)
	return cnierr.WithReason(cmp.Or(causes[0].Name.Reason(), podevent.NodeDaemonNotReady), err)
}

// withOVNControllerState adds what the node knows to the error of a wait for OVN, unless withCause will.
func withOVNControllerState(err error, all dependency.States) error {
	known := all.Only(dependency.OVNController)
	if len(known) == 0 || len(all.PortFaults()) > 0 || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	if silence := time.Since(known[0].LastSuccess); silence > 2*dependency.PollInterval {
		return cnierr.WithReason(podevent.OVNControllerUnavailable, fmt.Errorf("%w; ovn-controller has not answered for %v", err, silence.Round(time.Second)))
	}
	return cnierr.WithReason(podevent.PortOutOfDate, fmt.Errorf("%w; ovn-controller is connected, and waits for the controller or ovn-northd", err))
}
