// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

// These clauses end messages in Events and entries, and refer their reader to trace.
const (
	ReferralForGrant       = "; trace shows whether it can be granted"
	ReferralForRemedy      = "; trace shows what to do"
	ReferralForAlternative = "; if that is not an option, trace shows what to do"
)
