// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// referralRemover is for the messages that trace itself quotes.
var referralRemover = strings.NewReplacer(finding.ReferralForGrant, "", finding.ReferralForRemedy, "", finding.ReferralForAlternative, "")

func (all Results) removeReferrals() {
	for _, r := range all {
		for i, o := range r.Observations {
			r.Observations[i].Text = referralRemover.Replace(o.Text)
		}
	}
}
