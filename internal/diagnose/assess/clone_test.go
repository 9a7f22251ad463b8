// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestSharedClientIDIsOneFinding has a node that finds the holder of the shared lease by ARP, as it would any other host.
func TestSharedClientIDIsOneFinding(t *testing.T) {
	for vm, want := range map[string]struct{ advice, wrong string }{"": {"fromArg", "machine-id"}, "clone": {"machine-id", "fromArg"}} {
		pod := waitingPod()
		if vm != "" {
			pod.Labels = map[string]string{"vm.kubevirt.io/name": vm}
		}
		found := finding.WithoutConsequences(Recorded(Record{
			Pod: pod, NADKey: "default/lan",
			NodeProblems: []entryproblem.Problem{siterules.ConflictProblem("0a:00:00:00:00:01", netip.MustParseAddr("192.0.2.1"))},
			PortProblems: []entryproblem.Problem{{Reason: podevent.DHCPClientIDInUse, Message: "it is in use"}},
		}))
		if len(found) != 1 || found[0].Reason != podevent.DHCPClientIDInUse {
			t.Fatalf("VM %q: the findings are %+v", vm, found)
		}
		if got := found[0].Advice(); !strings.Contains(got, want.advice) || strings.Contains(got, want.wrong) {
			t.Errorf("VM %q: the advice is %q", vm, got)
		}
	}
}
