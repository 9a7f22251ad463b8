// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package noderesource names the extended resources by which the scheduler keeps workloads on nodes where their network works,
// and reads from a Node why it doesn't offer one.
//
// A resource stands for a segment, and its name follows from the segment. So networks that share a port limit share a resource,
// and no NAD can give another meaning to a name that other namespaces use.
package noderesource

import (
	"crypto/sha256"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
)

const (
	// NADAnnotation makes nodes offer a resource, if its value is the [NameOf] the NAD's segment.
	NADAnnotation = "k8s.v1.cni.cncf.io/resourceName"
	// Prefix begins the names of all of our resources.
	Prefix = "ovn-dhcp-ipam.io/"
	// MaxResources is how many resources the nodes of a cluster handle.
	MaxResources = 256
)

// IsOurs reports whether a resource's name has our prefix. Such a name never stands for a device.
func IsOurs[Name ~string](name Name) bool { return strings.HasPrefix(string(name), Prefix) }

// NameOf returns the resource of a segment. After the prefix it has "physnet.100" for a VLAN, "physnet.untagged", or "blue.layer2".
// If Kubernetes would reject that name, a digest stands for the segment. Users' manifests have these names, so they must not change.
func NameOf(on segment.Segment) corev1.ResourceName {
	var name string
	switch {
	case on.Overlay != "":
		name = on.Overlay + "." + on.Topology()
	case on.VLAN == 0:
		name = on.PhysicalNetwork + ".untagged"
	default:
		name = fmt.Sprintf("%s.%d", on.PhysicalNetwork, on.VLAN)
	}
	if len(validation.IsQualifiedName(Prefix+name)) > 0 {
		name = digest(on.Key())
	}
	return corev1.ResourceName(Prefix + name)
}

// digest returns a name without a dot, which no segment with a valid name can have.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:16])
}
