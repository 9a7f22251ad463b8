// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestRebuiltClusterKeepsMACs attaches a pod and a virtual machine in three clusters. The one that has the first
// one's UID of kube-system as its --cluster-id must give them the same MAC addresses.
func TestRebuiltClusterKeepsMACs(t *testing.T) {
	t.Parallel()
	build := func(name, clusterID string) (uid string, macs [2]string) {
		t.Run(name, func(t *testing.T) {
			w := newKubeWorld(t, site.Options{Kube: ownControlPlane(t), NodeArgs: []string{"--cluster-id=" + clusterID}})
			system, err := w.api.Client.CoreV1().Namespaces().Get(t.Context(), "kube-system", metav1.GetOptions{})
			w.must(err)
			uid = string(system.UID)
			for i, workload := range []string{"web", "vm"} {
				w.vms = workload == "vm"
				pod, netns := w.newPod(workload, 0)
				macs[i] = w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)).Interfaces[1].Mac
			}
		})
		return uid, macs
	}
	uid, original := build("original", "")
	if _, got := build("rebuilt", uid); got != original {
		t.Errorf("with the old id: MAC addresses = %v, want %v", got, original)
	}
	if _, got := build("another", ""); got[0] == original[0] || got[1] == original[1] {
		t.Errorf("without the old id: MAC addresses = %v, want others than %v", got, original)
	}
}
