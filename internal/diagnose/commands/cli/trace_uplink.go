// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// completeUplink asks the controller that has a layer2 network's router about its uplink. That may be the one that has answered
// for node already, since a router may look for its next hop only when the node's survey arrives.
func (d daemons) completeUplink(ctx context.Context, node string, e evidence.Evidence) {
	own := e.Controller
	if own == nil || own.Uplink == nil || own.Uplink.HopMAC != "" {
		return
	}
	for socket := range strings.SplitSeq(d.controllerSocket, ",") {
		d.controllerSocket = socket
		c, err := answered[evidence.Controller](d.controller(ctx, cmp.Or(own.Uplink.RouterNode, node), e.Question))
		if err != nil && own.Uplink.RouterNode == "" {
			own.Uplink = &evidence.Uplink{Error: err.Error()}
			return
		}
		if err != nil || c.Uplink == nil {
			continue
		}
		if own.Uplink.RouterNode == "" {
			own.Uplink = c.Uplink
			return
		}
		if c.Zones != nil && c.Zones.Own == own.Uplink.RouterNode {
			own.Uplink = c.Uplink
			own.Zones.Faults = sets.List(sets.New(own.Zones.Faults...).Insert(c.Zones.Faults...))
			return
		}
	}
}
