// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestLimits takes a NAD and a pod's attachments past their limits, on the API server and in a directory.
func TestLimits(t *testing.T) {
	t.Parallel()
	for source, create := range map[string]func(*testing.T) *world{
		"API":       func(t *testing.T) *world { return newKubeWorld(t, site.Options{}).world },
		"directory": func(t *testing.T) *world { return newWorld(t, site.Options{}) },
	} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			w := create(t)
			w.runSubtest("options", testTooManyOptions)
			w.runSubtest("attachments", testTooManyAttachments)
			w.runSubtest("VLANs", testTooManyAttachmentsWithVLAN)
		})
	}
}

// testTooManyOptions edits the NAD of a running pod, which must stay connected.
func testTooManyOptions(w *world) {
	putNAD := func(count int, option string) site.Network {
		ipam := podnet.IPAM{Type: podnet.IPAMTypeDHCP, Request: slices.Repeat([]podnet.RequestOption{{Option: option}}, count)}
		return w.putFurtherNAD("default", "options", map[string]any{"ipam": ipam})
	}
	running, netns := w.newPod("running", 0)
	w.callCNI(0, w.Attach("ADD", running, putNAD(limit.DHCPOptions, "42"), netns))

	rejected, rejectedNetns := w.newPod("rejected", 0)
	w.assertCallFails(0, w.Attach("ADD", rejected, putNAD(limit.DHCPOptions+1, "42"), rejectedNetns), types.ErrInvalidNetworkConfig, "ipam.request has 257 options, but the limit is 256")
	const rest = "and 9993 more"
	w.assertCallFails(0, w.Attach("ADD", rejected, putNAD(10000, "x"), rejectedNetns), types.ErrInvalidNetworkConfig, "ipam.request[0].option", rest)
	if _, ok := w.entry(rejected, "default/options"); ok {
		w.t.Error("the rejected pod has an entry")
	}
	w.waitForWarning("NetworkAttachmentDefinition", "options", podevent.InvalidNetworkConfig, rest)
	w.waitForReport(0, w.traceArgs(running, 0), "10000 options")
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
}

func testTooManyAttachments(w *world) {
	pod := w.Pod("default", "many", 0, "uid-many")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan, lan"}
	last := w.prepareAdd(pod, w.lan)
	fillAnnotation(w, pod, limit.Attachments-1)
	w.callCNI(0, last)

	assertPastLimit(w, pod, w.AttachAs("ADD", pod, w.lan, "sandbox-many", "net2"), "default/lan/1")
	if e, _ := w.entry(pod, "default/lan"); e.DHCP.State != podnet.StateBound {
		w.t.Errorf("the last attachment within the limit has the entry %+v", e)
	}
	w.assertPing("sandbox-many", w.Lab.Phys.Gateway.String())
}

// testTooManyAttachmentsWithVLAN starts a VM that has room for its NIC, but not for the NIC's VLAN.
func testTooManyAttachmentsWithVLAN(w *world) {
	w.putFurtherNAD("default", "vlan10", map[string]any{"name": "vlan10", "vlanID": 10})
	m := w.machineWithTrunk("router", "vlan10")
	v := w.prepareSandbox(m, w.putLauncher(m, 0), 0)
	fillAnnotation(w, v.pod, limit.Attachments-1)
	assertPastLimit(w, v.pod, v.call, "default/lan")
}

// fillAnnotation gives a pod the entries of other networks.
func fillAnnotation(w *world, pod *corev1.Pod, count int) {
	var entries []string
	for i := range count {
		entries = append(entries, fmt.Sprintf(`"default/other%d": {"mac_address": "02:00:00:00:01:%02x"}`, i, i))
	}
	w.must(w.ChangePod(pod.Namespace, pod.Name, func(pod *corev1.Pod) {
		pod.Annotations[w.Annotation()] = "{" + strings.Join(entries, ",") + "}"
	}))
}

// assertPastLimit checks that an ADD is rejected, and that it leaves no entry.
func assertPastLimit(w *world, pod *corev1.Pod, add site.Call, nadKey string) {
	w.t.Helper()
	w.assertCallFails(0, add, types.ErrInvalidNetworkConfig, "257 attachments, but the limit is 256")
	if _, ok := w.entry(pod, nadKey); ok {
		w.t.Errorf("the rejected attachment %s has an entry", nadKey)
	}
}
