// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func TestAnswerSamplesOtherWorkloads(t *testing.T) {
	// The question is about vm0, whose own lease doesn't count.
	for vms, want := range map[int]int{1: 0, 2: 1, 40: 3} {
		objects := []string{fixture.NAD, fixture.Pod("waiting", mac1, "")}
		for i := range vms {
			vm := fixture.VM(fmt.Sprint("vm", i), fmt.Sprintf("0a:00:00:00:01:%02x", i), fmt.Sprintf("192.0.2.%d/24", i+1), "bound")
			objects = append(objects, strings.Replace(vm, "nodeName: n1", fmt.Sprint("nodeName: node", i), 1))
		}
		startBench(t, func(b *bench) {
			b.stop()
			answer := b.loop.answer(b.db, evidence.Question{Namespace: "ns", Pod: "vm0", NADKey: "ns/net"})
			if answer.SegmentUnused != (vms == 1) {
				t.Errorf("with %d VMs: the segment counts as unused: %t", vms, answer.SegmentUnused)
			}
			got := answer.OtherWorkloads
			if len(got) != want || want > 0 && got[0].Neighbor != netip.MustParseAddr("192.0.2.254") {
				t.Errorf("with %d VMs: got %+v, want %d leases with their gateway", vms, got, want)
			}
		}, objects...)
	}
}
