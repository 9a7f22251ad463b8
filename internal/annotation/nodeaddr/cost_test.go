// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nodeaddr

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/growth"
)

func TestCostOfStatusAddresses(t *testing.T) {
	for name, format := range map[string]string{"valid": "10.0.%d.%d", "invalid": "10.0.%d.%dx"} {
		t.Run(name, func(t *testing.T) {
			growth.AssertLinear(t, 2000, func(n int) func() {
				node := &corev1.Node{}
				for i := range n {
					node.Status.Addresses = append(node.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: fmt.Sprintf(format, i/256, i%256)})
				}
				return func() {
					interfaces, err := Of(EvidenceIn(node))
					message := fmt.Sprint(err)
					if isValid := name == "valid"; (err == nil) != isValid || (len(interfaces) == n) != isValid || len(message) > 2000 {
						t.Errorf("there are %d interfaces, and an error of %d bytes: %.200s", len(interfaces), len(message), message)
					}
				}
			})
		})
	}
}
