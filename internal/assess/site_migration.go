// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
)

// JudgeLoss returns the evidence and the causes for a question that the source has passed and the target has failed. uplink
// describes the target's way out.
func JudgeLoss(q sitesurvey.Question, uplink SiteObservation) SiteJudgement {
	because := func(evidence string, causes ...Cause) SiteJudgement {
		return SiteJudgement{Evidence: evidence, Causes: causes}
	}
	switch {
	case q.Kind == sitesurvey.Uplink && q.Size == 0:
		return because(fmt.Sprintf("uplink %s has no link", uplink.Device), UplinkDown)
	case q.Kind == sitesurvey.Uplink:
		return because(fmt.Sprintf("packets of %d bytes fit through the uplink there, but only those of up to %d fit through %s", q.Size, uplink.DeviceMTU, uplink.Device), UplinkMTU)
	case q.Kind == sitesurvey.DHCP:
		return because("the DHCP server answers there, but not here", Tunnel, Stalled)
	case q.Size > 0:
		return because(fmt.Sprintf("%s answers packets of %d bytes there, but only smaller ones here", q.Host, q.Size), SwitchMTU)
	}
	return because(fmt.Sprint(q.Host, " answers there, but not here"))
}
