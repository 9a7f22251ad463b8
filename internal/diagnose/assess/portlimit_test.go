// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func TestPortLimit(t *testing.T) {
	for usage, want := range map[*evidence.PortUsage]Verdict{
		nil:                                      Unknown,
		{Count: 900}:                             OK,
		{Count: 199, Limit: 200}:                 OK,
		{Count: 200, Limit: 200}:                 Warning,
		{Count: 900, Limit: 200}:                 Warning,
		{Count: 189, Limit: 211, Enforced: true}: OK,
		{Count: 190, Limit: 211, Enforced: true}: Warning,
		{Count: 211, Limit: 211, Enforced: true}: Warning,
		{Count: 212, Limit: 211, Enforced: true}: Failed,
	} {
		got := checkPortLimit(&attachment{Evidence: &evidence.Evidence{Node: &evidence.Node{Ports: usage}}}).Row()
		if got.Verdict != want {
			t.Errorf("%+v: got %+v, want %s", usage, got, want)
		}
		if usage != nil && (len(OfPortUsage("", "", usage)) == 0) != (want == OK) {
			t.Errorf("%+v: the metric disagrees with the verdict %s", usage, want)
		}
	}
}

func TestSmallBacklogAddsToPortLimit(t *testing.T) {
	for count, want := range map[int]Verdict{100: Warning, 211: Warning, 212: Failed} {
		usage := &evidence.PortUsage{Count: count, Limit: 211, Enforced: true, Backlog: &evidence.SmallBacklog{Ports: count, Value: 1000, Recommended: 16384}}
		got := checkPortLimit(&attachment{Evidence: &evidence.Evidence{Node: &evidence.Node{Ports: usage}}}).Row()
		namesBoth := strings.Contains(got.Evidence, "of 211 ports") && strings.Contains(got.Evidence, "net.core.netdev_max_backlog is 1000")
		if got.Verdict != want || !namesBoth || !strings.Contains(got.Remedy, "net.core.netdev_max_backlog=16384") {
			t.Errorf("%d ports: got %+v, want %s with both problems and the value to set", count, got, want)
		}
	}
}
