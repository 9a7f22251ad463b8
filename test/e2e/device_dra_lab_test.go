//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"testing"

	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podresources "k8s.io/kubelet/pkg/apis/podresources/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubelet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestDeviceFromDRA checks that a claimed device is known by its present attribute, whatever its name says.
func TestDeviceFromDRA(t *testing.T) {
	t.Parallel()
	const driver, otherAddress = "sriov.example.com", "0000:ff:00.1"
	likeAddress := strings.NewReplacer(":", "-", ".", "-").Replace(vfAddress)
	claims := func(pod, pool, device string) *podresources.PodResources {
		claim := &podresources.DynamicResource{ClaimResources: []*podresources.ClaimResource{{DriverName: driver, PoolName: pool, DeviceName: device}}}
		container := &podresources.ContainerResources{DynamicResources: []*podresources.DynamicResource{claim}}
		return &podresources.PodResources{Namespace: "default", Name: pod, Containers: []*podresources.ContainerResources{container}}
	}
	socket, _ := kubelet.ServePodResources(t, claims("owner", "a", "vf-7"), claims("former", "b", "vf-7"), claims("named", "c", likeAddress))
	api := kube.New(t, kube.Options{Audit: dropsEvents()})
	n := newNICIn(t, site.Options{
		Kube:           api,
		NodeArgs:       []string{representor, "--pod-resources", socket},
		ControllerArgs: []string{"--leader-elect-lease-duration", "5m"},
	})
	w := n.w
	publish := func(name, pool string, generation int64, device, pci string) {
		attributes := map[resourcev1.QualifiedName]resourcev1.DeviceAttribute{"k8s.cni.cncf.io/deviceID": {StringValue: &pci}}
		_, err := api.Client.ResourceV1().ResourceSlices().Create(t.Context(), &resourcev1.ResourceSlice{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: resourcev1.ResourceSliceSpec{
				Driver:   driver,
				NodeName: &w.Lab.Nodes[0].Name,
				Pool:     resourcev1.ResourcePool{Name: pool, Generation: generation, ResourceSliceCount: 1},
				Devices:  []resourcev1.Device{{Name: device, Attributes: attributes}},
			},
		}, metav1.CreateOptions{})
		w.must(err)
	}
	publish("a", "a", 1, "vf-7", vfAddress)
	publish("b-new", "b", 2, "vf-7", otherAddress)
	publish("b-old", "b", 1, "vf-7", vfAddress)
	publish("c", "c", 1, likeAddress, otherAddress)
	for _, name := range []string{"former", "named"} {
		w.assertCallFails(0, n.addCall(w.newPod(name, 0)), 7, "not allocated to pod default/"+name)
	}
	w.callCNI(0, n.addCall(w.newPod("owner", 0)))
}
