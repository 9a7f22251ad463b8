// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// neighbors are parts of the names of those DaemonSets whose images show the versions of OVN-Kubernetes, Kube-OVN, Open
// vSwitch, Multus and KubeVirt. A tenant can use such a name too, so the list has the namespaces.
var neighbors = []string{"ovnkube", "kube-ovn", "ovs-", "multus", "virt-handler"}

// readVersions lists the versions of the plugin and of Kubernetes, and the images of the daemons and their neighbors.
func (c *collector) readVersions(ctx context.Context, kubernetes string, daemons []*corev1.Pod) ([]byte, error) {
	images := sets.New[string]()
	for _, pod := range daemons {
		images.Insert(pod.Labels[kubeuser.AppLabel] + ": " + pod.Spec.Containers[0].Image)
	}
	err := c.api.EachOfResource(ctx, resource("apps", "daemonsets", "v1")[0], "", func(set *unstructured.Unstructured) {
		if !slices.ContainsFunc(neighbors, func(name string) bool { return strings.Contains(set.GetName(), name) }) {
			return
		}
		containers, _, _ := unstructured.NestedSlice(set.Object, "spec", "template", "spec", "containers")
		for _, container := range containers {
			fields, _ := container.(map[string]any)
			images.Insert(fmt.Sprintf("%s/%s: %v", set.GetNamespace(), set.GetName(), fields["image"]))
		}
	})
	return fmt.Appendf(nil, "kubectl plugin: %s\nKubernetes: %s\n%s", c.Version, kubernetes, strings.Join(sets.List(images), "\n")), err
}
