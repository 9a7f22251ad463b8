// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/growth"
)

// TestCostOfPodUpdate matters because one goroutine passes on the updates of all pods of the node, and each ADD of a pod
// causes further ones.
func TestCostOfPodUpdate(t *testing.T) {
	simulateSeed(t, 1, simnet.Noise{}, func(s *simulation) {
		s.daemon.cfg.UpdateNetworkStatus = true
		growth.AssertLinear(s.t, 80, func(n int) func() {
			pod := cnitest.Launcher(fmt.Sprint("pod", n), 0, "")
			pod.Labels = nil
			pod.Spec.NodeName = simNodeName
			var networks podnet.Networks
			for i := range n {
				a := state.Attachment{
					State: state.Live, ContainerID: pod.Name, IfName: fmt.Sprint("net", i), Namespace: pod.Namespace, Pod: pod.Name, UID: pod.UID, Limits: &state.Limits{},
					OnNetwork: state.OnNetwork{Network: "lan", NADKey: fmt.Sprint("ns/lan", i), MAC: s.NewMAC().String(), PhysicalNetwork: "physnet", MTU: simnet.MTU},
				}
				a.Static = &podnet.Static{Addrs: []netip.Addr{s.NewAddr()}, Grant: &podnet.Grant{Subnet: simnet.Subnet}}
				s.must(s.daemon.attachments.Put(a.Key(), a))
				var err error
				networks, err = networks.With(a.NADKey, s.daemon.syncer.ExpectedEntry(a))
				s.must(err)
			}
			pod.Annotations[podnet.Annotation] = networks.String()
			pod.Annotations[networkstatus.Annotation] = "[" + growth.List(n, func(i int) string { return fmt.Sprintf(`{"interface":"net%d"}`, i) }) + "]"
			s.api.Put(pod)
			synctest.Wait()
			return func() { s.daemon.onPodUpdate(pod) }
		})
	})
}
