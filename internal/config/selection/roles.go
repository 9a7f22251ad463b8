// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// RoleAdvice says what a workload in a namespace needs to get roles on a network. A migration is not enough, since it
// keeps the privileges as they are.
func RoleAdvice(network, namespace string, roles ...podnet.ApplianceRole) string {
	proposal := granttext.Proposal{Network: network, Namespace: namespace}
	proposal.Roles = roles
	return fmt.Sprintf(`have a cluster administrator review and apply %s unless that is granted already, and restart the pod or VM with the annotation %s: "true"; `+
		`or, if you trust all workloads of the network, set "allowDHCPServer": true in the NetworkAttachmentDefinition`, proposal, ApplianceAnnotation)
}
