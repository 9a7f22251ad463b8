// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sitesurvey

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/health"
)

// JudgeLoss returns the evidence and the causes for a question that the source has passed and the target has failed. uplink
// describes the target's way out.
func (q Question) JudgeLoss(uplink health.Observation) health.Judgement {
	because := func(evidence string, causes ...health.Cause) health.Judgement {
		return health.Judgement{Evidence: evidence, Causes: causes}
	}
	switch {
	case q.Kind == Uplink && q.Size == 0:
		return because(fmt.Sprintf("uplink %s has no link", uplink.Device), health.UplinkDown)
	case q.Kind == Uplink:
		return because(fmt.Sprintf("packets of %d bytes fit through the uplink there, but only those of up to %d fit through %s", q.Size, uplink.DeviceMTU, uplink.Device), health.UplinkMTU)
	case q.Kind == DHCP:
		return because("the DHCP server answers there, but not here", health.Tunnel, health.Stalled)
	case q.Size > 0:
		return because(fmt.Sprintf("%s answers packets of %d bytes there, but only smaller ones here", q.Host, q.Size), health.SwitchMTU)
	}
	return because(fmt.Sprint(q.Host, " answers there, but not here"))
}
