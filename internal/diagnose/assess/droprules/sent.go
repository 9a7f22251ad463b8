// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package droprules

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"

// SentSamples returns the samples of the frames that a workload in audit mode has sent. Its report also has some that it
// has received, whose source is another host.
func SentSamples(report *audit.Report) (sent []audit.Sample) {
	for reason, f := range report.Findings {
		if DropReason(reason) != DropOtherDestination {
			sent = append(sent, f.Samples...)
		}
	}
	return sent
}
