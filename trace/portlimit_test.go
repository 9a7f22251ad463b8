// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import "testing"

func TestPortLimit(t *testing.T) {
	for usage, want := range map[*PortUsage]Verdict{
		nil:                                      Unknown,
		{Count: 900}:                             OK,
		{Count: 199, Limit: 200}:                 OK,
		{Count: 200, Limit: 200}:                 Warning,
		{Count: 900, Limit: 200}:                 Warning,
		{Count: 210, Limit: 211, Enforced: true}: OK,
		{Count: 211, Limit: 211, Enforced: true}: Warning,
		{Count: 212, Limit: 211, Enforced: true}: Failed,
	} {
		got := lookAtPortLimit(&attachment{Evidence: &Evidence{Node: &Node{Ports: usage}}})
		if got.Verdict != want {
			t.Errorf("%+v: got %+v, want %s", usage, got, want)
		}
	}
}
