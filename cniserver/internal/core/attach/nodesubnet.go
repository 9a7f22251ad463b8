// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// awaitNodeSubnet waits until the controller has written the node's subnet into the entry, if the pod's NAD doesn't name it. The
// controller does that together with the port, so the first read usually finds it.
func (s *Attacher) awaitNodeSubnet(ctx context.Context, a *state.Add) error {
	const firstPause, longestPause = 10 * time.Millisecond, time.Second
	if !a.Layer3.Subnets.IsValid() || a.Layer3.Router.IsValid() {
		return nil
	}
	deadline := time.Now().Add(s.ovn.timeout)
	for try := 0; ; try++ {
		pod, err := s.pods.PodOf(ctx, a.Attachment)
		if subnet := addplan.NodeSubnetIn(pod, s.pods.Annotation(), a.NADKey); subnet.IsValid() {
			if err := addplan.SetNodeSubnet(a, pod, subnet); err != nil {
				return err
			}
			return s.attachments.Put(a.Key(), a.Attachment)
		}
		if time.Now().After(deadline) {
			// Error: the pod's NetworkAttachmentDefinition has no subnet for node …, and the controller has named none
			// Remedy: [Give the node a subnet](../guides/layer3.md#add-or-remove-a-node), and check that the controller is not older than the node daemon.
			return errors.Join(cnierr.WithCode(types.ErrTryAgainLater, cnierr.WithReason(podevent.NoNodeSubnet, fmt.Errorf(
				"the pod's NetworkAttachmentDefinition has no subnet for node %s, and the controller has named none within %v", a.Node, s.ovn.timeout))), err)
		}
		if err := backoff.Sleep(ctx, backoff.Delay(firstPause, longestPause, try)); err != nil {
			return err
		}
	}
}
