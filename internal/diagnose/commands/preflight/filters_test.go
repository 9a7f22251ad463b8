// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestNodesThatCannotWriteRules has the messages that the node daemon of v0.10.0 writes.
func TestNodesThatCannotWriteRules(t *testing.T) {
	var c Cluster
	for node, message := range map[string]string{
		"owned":             "write the steering: operation not permitted",
		"no-module":         "nftables: the kernel doesn't support it, or denies access to it",
		"no-socket":         "open a socket for nftables: protocol not supported",
		"tolerated-kernel":  "the kernel doesn't support the steering at the pod's end, for which Linux 5.16 is required",
		"tolerated-userns":  "the kernel rejects the rules that change frames, as it does in a pod with hostUsers: false; the other rules apply",
		"tolerated-setting": "open /host/proc/sys/net/ipv4/conf/net1/rp_filter: read-only file system",
	} {
		report := entryproblem.Report{Problems: []entryproblem.Problem{{Reason: podevent.FiltersNotInstalled, Message: message}}}
		annotation, err := entryproblem.Node.Write(`{"default/lan":{"mac_address":"02:00:00:00:00:01","ipam_mode":"dhcp"}}`, "default/lan", report)
		if err != nil {
			t.Fatal(err)
		}
		c.AttachedPods = append(c.AttachedPods, AttachedPod{Pod: &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "on-" + node, Annotations: map[string]string{podnet.Annotation: annotation}},
			Spec:       corev1.PodSpec{NodeName: node},
		}})
	}
	text := Analyze(c, Options{}).Text()
	contains(t, text, "owned can't write the rules of default/on-owned: write the steering", "Repair nftables on no-module, no-socket, owned.")
	if strings.Contains(text, "tolerated") {
		t.Errorf("the report names a node on which pods will start:\n%s", text)
	}
}
