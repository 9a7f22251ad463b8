// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
)

// NamedResource returns the resource in a NAD's annotations if it is meant to be one of ours, and otherwise "". That includes
// a name with the prefix of our annotations, which is easily confused with that of our resources.
func NamedResource(annotations map[string]string) corev1.ResourceName {
	name := annotations[noderesource.NADAnnotation]
	if noderesource.IsOurs(name) || strings.HasPrefix(name, "ovn-dhcp-ipam/") {
		return corev1.ResourceName(name)
	}
	return ""
}

// NamesDevices reports whether a NAD's annotations give each attachment a device, such as a virtual function. No device plugin
// stands behind our own resources, so Multus passes no deviceID for them.
func NamesDevices(annotations map[string]string) bool {
	return annotations[noderesource.NADAnnotation] != "" && NamedResource(annotations) == ""
}

// Resource returns the only resource of ours that the NAD may name, or "" if it is invalid or not ours.
func (c Config) Resource() corev1.ResourceName {
	if !c.Ours || c.Conf == nil {
		return ""
	}
	return noderesource.NameOf(segment.Of(c.Conf.Topology, c.Conf.Name, c.Conf.PhysicalNetworkName, c.Conf.VLANID))
}

// ResourceMistake says what is wrong with the NAD's [NamedResource], or returns "".
func (c Config) ResourceMistake(named corev1.ResourceName) string {
	if named == "" || c.Resource() == "" || named == c.Resource() {
		return ""
	}
	return fmt.Sprintf("annotation %s: Invalid value: %.100q: must be %s for this network; new workloads that request the wrong name stay pending, or are placed as if they were on another network",
		noderesource.NADAnnotation, named, c.Resource())
}
