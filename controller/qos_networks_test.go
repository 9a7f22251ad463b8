// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestOthersNADsDoNotSwitchQoSOff(t *testing.T) {
	var ports []string
	for port := range 5000 {
		ports = append(ports, fmt.Sprintf("{protocol: TCP, port: %d}", port+1))
	}
	large := edited(buggyQoS, "dscp: 11", "dscp: 11, classifier: {ports: ["+strings.Join(ports, ", ")+"]}")
	startBench(t, func(b *bench) {
		for i := range 10 {
			name := fmt.Sprint("lan", i)
			b.change(edited(nadOn(name, name), "namespace: ns", "namespace: a", "ns/", "a/"))
		}
		b.wantProblem("with too many networks", "NetworkQoS ns/slow: InvalidNetworkQoS")
		switches := map[string]bool{}
		for _, row := range b.db.All().QoS {
			switches[row.Switch] = true
		}
		if !switches[podnet.SwitchName("net")] || len(switches) > 9 {
			t.Errorf("the QoS is on the switches %v", switches)
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"), large)
}
