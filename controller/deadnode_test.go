// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

// TestDeadNodeAfterRenewals has a node die at 01:00 on synctest's clock. Its pod keeps its address for as long as
// the last renewal may last, whether or not that was written to the annotation.
func TestDeadNodeAfterRenewals(t *testing.T) {
	const dead = "kind: Node\nmetadata: {name: n1}\nstatus: {conditions: [{type: Ready, status: Unknown, lastTransitionTime: \"2000-01-01T01:00:00Z\"}]}\n"
	for name, test := range map[string]struct {
		times string
		lasts time.Duration
	}{
		"short lease":  {`"expires":"2000-01-01T00:10:00Z","renews":"2000-01-01T00:08:00Z","lease_time":240`, 4 * time.Minute},
		"long lease":   {`"expires":"2000-01-01T01:40:00Z","renews":"2000-01-01T01:10:00Z","lease_time":3600`, 40 * time.Minute},
		"older daemon": {`"expires":"2000-01-01T00:10:00Z"`, 10 * time.Minute},
	} {
		stranded := strings.NewReplacer(
			`"ipam_mode"`, fmt.Sprintf(`"dhcp":{"state":"bound",%s},"ipam_mode"`, test.times),
			"metadata:", "metadata:\n  creationTimestamp: \"2000-01-01T00:00:00Z\"",
		).Replace(fixture.Pod("p1", mac1, "192.0.2.1/24"))
		rival := strings.Replace(fixture.Pod("p2", "0a:00:00:00:00:02", "192.0.2.1/24"), "nodeName: n1", "nodeName: n2", 1)
		t.Run(name, func(t *testing.T) {
			startBench(t, func(b *bench) {
				holderAfter := func(d time.Duration) (port string) {
					time.Sleep(d)
					synctest.Wait()
					b.db.do(func() {
						for _, p := range b.db.rows.Ports {
							if strings.HasSuffix(p.Addresses[0], " 192.0.2.1") {
								port += p.Name
							}
						}
					})
					return port
				}
				b.db.setUp(t, port1, true)
				time.Sleep(time.Hour)
				b.m.set(t, rival)
				b.m.set(t, dead)
				if got := holderAfter(test.lasts - time.Minute); got != port1 {
					b.t.Errorf("while the lease may last, %q has the address", got)
				}
				if got := holderAfter(2 * time.Minute); got != "ns.net_ns_p2" {
					b.t.Errorf("after the lease, %q has the address", got)
				}
			}, fixture.NAD, nodeYAML("n1", "True"), nodeYAML("n2", "True"), stranded)
		})
	}
}
