// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkAttachmentLimit returns an error if a pod's annotation has no room for an attachment and for the VLANs of the pod's
// trunks. Those count from the start, so that no NIC is attached only to be removed again.
func checkAttachmentLimit(pod *corev1.Pod, annotation podnet.AnnotationKey, nadKey string) error {
	networks, _ := annotation.Networks(pod) // The step that writes the entry reports an annotation that can't be read.
	keys := sets.New(networks.Keys()...).Insert(nadKey)
	for _, vlan := range trunk.Selections(pod.Annotations, pod.Namespace) {
		keys.Insert(vlan.NADKey)
	}
	if err := limit.Check("the pod", keys.Len(), "attachments", limit.Attachments); err != nil {
		// Error: with network …, the pod has … attachments, but the limit is …
		// Remedy: Select fewer networks, or divide them among several pods or VMs. Each VLAN of a trunk [counts as an attachment](limits.md#lists-and-sizes).
		return fmt.Errorf("with network %s, %w", nadKey, err)
	}
	return nil
}
