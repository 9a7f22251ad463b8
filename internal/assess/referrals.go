// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import "strings"

// These clauses end messages in Events and entries, and refer their reader to trace.
const (
	ReferralForGrant       = "; trace shows whether it can be granted"
	referralForRemedy      = "; trace shows what to do"
	referralForAlternative = "; if that is not an option, trace shows what to do"
)

// referralRemover is for the messages that trace itself quotes.
var referralRemover = strings.NewReplacer(ReferralForGrant, "", referralForRemedy, "", referralForAlternative, "")

func (all Results) removeReferrals() {
	for _, r := range all {
		for i, o := range r.Observations {
			r.Observations[i].Text = referralRemover.Replace(o.Text)
		}
	}
}
