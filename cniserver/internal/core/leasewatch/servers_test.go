// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leasewatch

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
)

func TestDoubtedSince(t *testing.T) {
	now := time.Unix(1e9, 0)
	series := leaserules.Series{Count: 2, Since: now.Add(-5 * time.Minute), Last: now.Add(-time.Minute)}
	longAgo := now.Add(-dhcpservers.LongestTestGap)
	for name, test := range map[string]struct {
		client leaserules.DHCPClient
		server dhcpservers.Status
		want   time.Time
	}{
		"no request is unanswered":        {want: longAgo},
		"requests for a new lease":        {client: leaserules.DHCPClient{Requests: series}, want: series.Since},
		"renewals":                        {client: leaserules.DHCPClient{Renewals: series}, want: series.Since},
		"renewals that never pass":        {client: leaserules.DHCPClient{Renewals: series, WasRebound: true}, want: longAgo},
		"broadcasts":                      {client: leaserules.DHCPClient{Renewals: series, Rebindings: series}, want: series.Last},
		"broadcasts of an ignored client": {client: leaserules.DHCPClient{Rebindings: series, IsIgnored: true}, want: longAgo},
		"the server may be recovering":    {client: leaserules.DHCPClient{Rebindings: series}, server: dhcpservers.Status{MayBeRecovering: true}, want: longAgo},
	} {
		if got := doubtedSince(now, test.client, test.server); !got.Equal(test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
