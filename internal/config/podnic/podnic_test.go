// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnic

import (
	"net"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Entries of b0298c7, which name no interface.
const (
	first  = `"ns/lan":{"mac_address":"02:00:00:00:00:01","ipam_mode":"dhcp"}`
	second = `"ns/lan/1":{"mac_address":"02:00:00:00:00:02","ipam_mode":"dhcp"}`
	both   = first + "," + second

	reported = `[{"interface":"a","mac":"02:00:00:00:00:01"},{"interface":"b","mac":"02:00:00:00:00:02"}]`
)

func podWith(selection, entries, status string) Pod {
	return Of(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Annotations: map[string]string{
		podnet.SelectionAnnotation: selection,
		podnet.Annotation:          "{" + entries + "}",
		networkstatus.Annotation:   status,
	}}}, podnet.Annotation)
}

// TestCounterpart looks for the source's NIC that the target's interface b continues.
func TestCounterpart(t *testing.T) {
	for _, test := range []struct {
		name   string
		source Pod
		target string
		mac    net.HardwareAddr
		want   string
	}{
		{"unchanged", podWith("lan@a,lan@b", both, ""), "lan@a,lan@b", nil, "ns/lan/1"},
		{"unplugged with a DEL", podWith("lan@b", second, ""), "lan@b", nil, "ns/lan/1"},
		{"unplugged without a DEL", podWith("lan@b", both, reported), "lan@b", nil, "ns/lan/1"},
		{"unreadable status", podWith("lan@a,lan@b", both, "x"), "lan@b", nil, "ns/lan/1"},
		{"other NAD", podWith("lan@a,lan@b", both, ""), "lan@a,wan@b", nil, "ns/lan/1"},
		{"ordinal names", podWith("lan@net1,lan@net2", both, ""), "wan@a,plugin,lan@b", nil, "ns/lan/1"},
		{"by position", podWith("lan@a,lan@x", both, ""), "lan@a,lan@b", nil, "ns/lan/1"},
		{"new in the place of one that stays", podWith("lan@x,lan@a", both, ""), "lan@a,lan@b", nil, ""},
		{"added", podWith("lan@a,lan@b", first, ""), "lan@a,lan@b", nil, ""},
		{"by MAC address", podWith("lan@b", both, ""), "lan@b", net.HardwareAddr{2, 0, 0, 0, 0, 2}, "ns/lan/1"},
		{"another MAC address", podWith("lan@b", first, ""), "lan@b", net.HardwareAddr{2, 0, 0, 0, 0, 9}, ""},
	} {
		target := podWith(test.target, "", "")
		request := podnet.Request{NADKey: target.selections[len(target.selections)-1].NADKey, MAC: test.mac}
		if got, _ := target.Counterpart(test.source, "b", request); got.Key != test.want {
			t.Errorf("%s: counterpart %q, want %q", test.name, got.Key, test.want)
		}
	}
}

func TestSelections(t *testing.T) {
	for _, test := range []struct {
		name string
		pod  Pod
		want []string
	}{
		{"nothing attached", podWith("lan,lan", "", ""), []string{"ns/lan", "ns/lan/1"}},
		{"one attached", podWith("lan,lan", first, ""), []string{"ns/lan", "ns/lan/1"}},
		{"first unplugged", podWith("lan@b", second, ""), []string{"ns/lan/1"}},
		{"another one pending", podWith("lan@b,lan@c", second, reported), []string{"ns/lan/1", "ns/lan"}},
	} {
		var got []string
		for _, s := range test.pod.Selections() {
			got = append(got, s.NADKey)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: keys %q, want %q", test.name, got, test.want)
		}
	}
}

// TestSelectionsBehindDefaultNetworks has a pod whose only element became net2, because Multus has attached a network of
// another plugin first. The element must have the key of its entry, or status would list a second attachment.
func TestSelectionsBehindDefaultNetworks(t *testing.T) {
	pod := podWith("lan", first, `[{"interface":"net1","mac":"02:00:00:00:00:09"},{"interface":"net2","mac":"02:00:00:00:00:01"}]`)
	if got := pod.Selections(); len(got) != 1 || got[0].NADKey != "ns/lan" {
		t.Errorf("selections %+v, want only ns/lan", got)
	}
}
