//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// intern returns the ADD of a new pod in the namespace "interns", which names a network in an annotation.
func (w *world) intern(name, annotation string, network site.Network) (*corev1.Pod, site.Call) {
	w.t.Helper()
	pod := w.Pod("interns", name, 0, "uid-"+name)
	pod.Annotations = map[string]string{annotation: network.Namespace + "/" + network.Name}
	w.must(w.PutPod(pod))
	ifname := "net1"
	if annotation == selection.DefaultNetworkAnnotation {
		ifname = selection.DefaultInterface
	}
	return pod, w.AttachAs("ADD", pod, network, w.addNetns(name), ifname)
}

// TestNetworkBelongsToItsNamespace has pods that name the networks of other namespaces, as Multus lets them.
func TestNetworkBelongsToItsNamespace(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	payroll, printers := w.putFurtherNAD("finance", "payroll", nil), w.putFurtherNAD("finance", "printers", nil)
	sensors := w.lanWith(nil)
	sensors.Name = "sensors"
	w.apply(fmt.Sprintf(`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: default, name: sensors, labels: {%s: ""}}, spec: {config: %q}}`,
		cudn.Label, sensors.Conf()))
	assertRefused := func(name, annotation string, network site.Network, why string) {
		t.Helper()
		pod, call := w.intern(name, annotation, network)
		w.assertCallFails(0, call, types.ErrInvalidNetworkConfig, why, "add "+network.Namespace+"/"+network.Name+" to the chart value sharedNetworks")
		if _, ok := w.entry(pod, network.Namespace+"/"+network.Name); ok || strings.Contains(w.Lab.DHCP.Log(), name) {
			t.Errorf("the refused pod %s has an entry, or has asked the DHCP server", name)
		}
	}
	assertRefused("by-selection", podnet.SelectionAnnotation, payroll, "not shared with namespace interns")
	assertRefused("by-default-network", selection.DefaultNetworkAnnotation, payroll, "not shared with namespace interns")
	assertRefused("on-generated", podnet.SelectionAnnotation, sensors, "ClusterUserDefinedNetwork")
	_, onLAN := w.intern("on-lan", podnet.SelectionAnnotation, w.lan)
	w.callCNI(0, onLAN)

	w.shareNetworks("finance/printers")
	assertRefused("beside-shared", podnet.SelectionAnnotation, payroll, "not shared")
	assertRefused("on-unlisted-default", podnet.SelectionAnnotation, w.lan, "not shared")
	pod, onPrinters := w.intern("on-printers", podnet.SelectionAnnotation, printers)
	w.callCNI(0, onPrinters)
	w.lan = printers
	v := w.startVM(kubevirt.New("interns", "vm", "finance/printers"), 0)

	w.shareNetworks("")
	assertRefused("too-late", podnet.SelectionAnnotation, printers, "not shared")
	del := onPrinters
	del.Command = "DEL"
	w.callCNI(0, del)
	w.shareNetworks("") // As in a reboot, the daemon doesn't last from the DEL to the next ADD.
	next := w.AttachAs("ADD", pod, printers, w.addNetns("next-sandbox"), "net1")
	w.callCNI(0, next)
	w.waitForPing("next-sandbox", w.Lab.Phys.Gateway.String())
	// A VM's template can give its pod the name of another VM, which doesn't make that pod a migration's target.
	namesake := w.prepareSandbox(v.machine, w.putLauncher(v.machine, 1), 1)
	w.assertCallFails(1, namesake.call, types.ErrInvalidNetworkConfig, "not shared")
	w.must(w.Delete("pod", namesake.pod.Namespace, namesake.pod.Name))
	worldNode{w, 1}.attachTarget(v, "target")

	// That a pod runs gives it no right to a further network.
	w.must(w.ChangePod(pod.Namespace, pod.Name, func(p *corev1.Pod) { p.Annotations[podnet.SelectionAnnotation] += ",finance/payroll" }))
	w.assertCallFails(0, w.AttachAs("ADD", pod, payroll, "next-sandbox", "net2"), types.ErrInvalidNetworkConfig, "not shared")
}

// TestPodStartsOnlyWithFilters has another program that owns our nftables table on the node, so that the kernel rejects our rules.
func TestPodStartsOnlyWithFilters(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	giveBack := w.takeFilterTable(0)
	_, call := w.intern("web", podnet.SelectionAnnotation, w.lan)
	w.assertCallFails(0, call, types.ErrInternal, "nftables rules")

	giveBack()
	w.callCNI(0, call)
}
