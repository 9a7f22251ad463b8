//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// applyOverlayExample replaces the world's network by that of the example, and returns the example's pod.
func (w *world) applyOverlayExample() *corev1.Pod {
	w.t.Helper()
	example := manual.ReadInDefault(w.t, "deploy/examples/overlay.yaml")
	nadText, podText, _ := strings.Cut(example, "---\n")
	if !strings.HasSuffix(nadText, w.guideBlock("layer2.md", "yaml")) {
		w.t.Fatal("docs/guides/layer2.md has another network than deploy/examples/overlay.yaml")
	}
	w.must(w.Delete("nad", "default", "lan")) // it has the same addresses
	w.apply(nadText)
	var nad struct{ Spec struct{ Config string } }
	w.must(yaml.Unmarshal([]byte(nadText), &nad))
	w.lan = site.Network{Namespace: "default", Name: "blue"}
	w.must(json.Unmarshal([]byte(nad.Spec.Config), &w.lan.Config))
	pod := &corev1.Pod{}
	w.must(yaml.UnmarshalStrict([]byte(podText), pod))
	return pod
}

// TestSiteOverlayPage applies the example, and runs each server from its configuration in docs/guides/layer2.md.
func TestSiteOverlayPage(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 2}})
	example := w.applyOverlayExample()
	for kind := range overlayPageServers {
		w.runSubtest(kind, func(w *world) {
			server := w.startPageServer(kind)
			pod := w.Pod(example.Namespace, example.Name+"-"+strings.ToLower(kind), 1, "uid-"+kind)
			pod.Annotations = example.Annotations
			call := w.prepareAdd(pod, w.lan)
			mac, addr := resultAddresses(w.t, w.callCNI(1, call))
			awaitLeases := func(want ...string) {
				w.eventually(func() string {
					if got, err := server.Leases(mac); !slices.Equal(got, want) {
						return fmt.Sprintf("the server has leased %q, want %q: %v", got, want, err)
					}
					return ""
				})
			}
			awaitLeases(addr.Addr().String())
			if e, _ := w.entry(pod, "default/blue"); !slices.Contains(e.Gateways, w.Lab.Overlay.Router) {
				w.t.Errorf("the pod has the gateways %v", e.Gateways)
			}
			w.waitForPing(call.ContainerID, w.Lab.Phys.Gateway.String()) // by the route in option 121
			call.Command = "DEL"
			w.callCNI(1, call)
			awaitLeases()
		})
	}
	w.startPageServer(lab.ServerDnsmasq)
	pod := w.Pod(example.Namespace, example.Name, 1, "uid-example")
	pod.Annotations = example.Annotations
	w.callCNI(1, w.prepareAdd(pod, w.lan))
	w.waitForReport(1, w.traceArgsOn(1, pod.Name, 0), "node1 is active; standby: node2", "all in order")
}
