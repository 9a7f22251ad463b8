// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cudn

import (
	"encoding/json"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OwnerName returns the name of the ClusterUserDefinedNetwork that controls a NAD, or "". A NAD's author can name any owner,
// and remedies change or delete it. So the NAD must also have that owner's name, and define its network.
func OwnerName(controller *metav1.OwnerReference, nadName, config string) string {
	if controller == nil || controller.Kind != Kind || controller.Name != nadName {
		return ""
	}
	var network struct{ Name string }
	if json.Unmarshal([]byte(config), &network) != nil || network.Name != podnet.ClusterNetworkName(nadName) {
		return ""
	}
	return nadName
}
