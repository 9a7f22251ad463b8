// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestNADsWithoutOwnName uses NADs that have no netAttachDefName.
func TestNADsWithoutOwnName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	running := w.attachMember("default", "running", 0, nil)
	w.lan = w.lanWith(map[string]any{"netAttachDefName": nil})
	w.must(w.PutNetwork(w.lan))

	w.runSubtest("hot plug of a second NAD of one network", (*world).testHotPlugOfTwin)
	w.runSubtest("trunk", func(w *world) {
		vlan := w.addSiteVLAN(20) // Its NAD is a copy of the world's, and so lacks the field too.
		v := w.startVM(w.machineWithTrunk("firewall", vlan.network.Name), 0)
		w.leaseOnVLAN(w.bootGuestOnline(v), v, vlan)
	})
	w.runSubtest("one of Multus' defaultNetworks", func(w *world) {
		pod := w.Pod("default", "stuck", 0, "uid-stuck")
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
		add := w.preparePod(pod)
		add.Config = w.lanWith(map[string]any{"name": "management"}).Conf()
		const want = "or set netAttachDefName"
		if _, err := w.CNI(w.t.Context(), 0, add); err == nil || !strings.Contains(err.Error(), want) {
			w.t.Errorf("ADD: got the error %v, want %q", err, want)
		}
		add.Command = "DEL"
		w.callCNI(0, add)
		w.watchTrace(pod)(want)
	})

	// The pod that started while the NAD had the field still works.
	w.assertPing(physicalNetwork, running.addr.String())
}

// testHotPlugOfTwin gives a running pod an interface on a NAD whose configuration equals that of its first one.
func (w *world) testHotPlugOfTwin() {
	w.putFurtherNAD("default", "twin", nil)
	pod, netns := w.newPod("web", 0)
	plug := func(selection, ifname, nad string) {
		w.must(w.ChangePod(pod.Namespace, pod.Name, func(pod *corev1.Pod) {
			metav1.SetMetaDataAnnotation(&pod.ObjectMeta, podnet.SelectionAnnotation, selection)
		}))
		mac, addr := resultAddresses(w.t, w.callCNI(0, w.AttachAs("ADD", pod, w.lan, netns, ifname)))
		e, _ := w.entry(pod, nad)
		if e.MAC.String() != mac.String() || e.Leased() != addr {
			w.t.Fatalf("%s has %s and %s, but the entry for %s is %+v", ifname, mac, addr, nad, e)
		}
		w.waitForPinnedPortOn(nad, pod, e)
	}
	plug("lan", "net1", "default/lan")
	plug("twin@extra, lan@net1", "extra", "default/twin")

	w.callCNI(0, w.AttachAs("DEL", pod, w.lan, netns, "net1"))
	if _, ok := w.entry(pod, "default/lan"); ok {
		w.t.Error("the unplugged interface still has its entry")
	}
	e, _ := w.entry(pod, "default/twin")
	w.waitForPing(physicalNetwork, e.Leased().Addr().String())
}
