// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// repairGuard writes an attachment's nftables rules again after a failure, and records one Event if they still fail.
// A single failure is not worth one, because KubeVirt may just have renamed the interface.
func (s *Server) repairGuard(ctx context.Context, a state.Attachment) error {
	if a.State != state.Live {
		return nil
	}
	isReported := s.guard.Failure(a) != nil
	err := s.guard.Repair(a)
	if err != nil && !isReported {
		message := fmt.Sprintf("network %s: interface %s lacks some of the node's filters: %v", a.Network, a.IfName, err)
		s.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.FiltersNotInstalled, message)
	}
	return err
}
