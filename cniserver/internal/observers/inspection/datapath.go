// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package inspection

import (
	"cmp"
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// Datapath is the node's kernel and Open vSwitch, as far as an Inspector looks at them in the background.
type Datapath interface {
	// IsPlugged reports whether the node has its end of an attachment's interface.
	IsPlugged(state.Attachment) bool
	// CheckCarrier returns an error if the link to the pod is down.
	CheckCarrier(state.Attachment) error
	// CheckLinks returns the first fault at either end of an attachment's interface.
	CheckLinks(state.Attachment, dhcp.Lease) error
	// CheckPort returns an error unless Open vSwitch has the attachment's port, and OVN has installed it.
	CheckPort(context.Context, state.Attachment, dhcp.Lease) error
	// CheckBridge returns an error if a physical network has no bridge.
	CheckBridge(ctx context.Context, physicalNetwork string) error
}

// Kernel returns the Datapath of the node on which the daemon runs.
func Kernel(s *vswitch.Switch) Datapath { return kernel{s} }

type kernel struct{ vswitch *vswitch.Switch }

func (kernel) IsPlugged(a state.Attachment) bool { return podif.IsPlugged(a) }

func (kernel) CheckCarrier(a state.Attachment) error { return podif.CheckCarrier(a) }

func (kernel) CheckLinks(a state.Attachment, lease dhcp.Lease) error {
	if err := podif.CheckOnNode(a); err != nil {
		return err
	}
	if !a.IsVM() {
		return podif.CheckAddressInPod(a, lease)
	}
	return checkGuestLink(a)
}

func (k kernel) CheckPort(ctx context.Context, a state.Attachment, lease dhcp.Lease) error {
	if err := k.vswitch.CheckPort(ctx, a, lease); err != nil {
		return err
	}
	if err := k.vswitch.CheckInstalled(ctx, a); err != nil {
		return notInstalledError{err}
	}
	return nil
}

// notInstalledError is about a port that is intact, but that OVN has not installed.
type notInstalledError struct{ error }

func (k kernel) CheckBridge(ctx context.Context, physicalNetwork string) error {
	_, err := k.vswitch.PhysicalBridge(ctx, physicalNetwork)
	return err
}

// checkGuestLink returns an error if no frame can pass between a guest and the node. A CHECK doesn't test that,
// since it is KubeVirt that connects the guest.
func checkGuestLink(a state.Attachment) error {
	if !a.IsVM() {
		return nil
	}
	return cmp.Or(podif.CheckCarrier(a), podif.CheckTrunk(a), podif.CheckParentCarrier(a))
}
