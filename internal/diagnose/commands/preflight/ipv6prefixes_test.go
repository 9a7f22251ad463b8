// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"net"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestGuestsInUnknownPrefixes(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	var pods []AttachedPod
	add := func(name, label, nad string, addrs ...string) {
		entry := podnet.Entry{MAC: mac, DHCP: podnet.DHCPStatus{State: podnet.StateBound, IPv6: true}}
		for _, addr := range addrs {
			entry.Addrs = append(entry.Addrs, netip.MustParsePrefix(addr))
		}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: map[string]string{label: name}}}
		pods = append(pods, AttachedPod{Pod: pod, Entries: map[string]podnet.Entry{nad: entry}})
	}
	const vm = "vm.kubevirt.io/name"
	add("web", "app", "shop/lan", "2001:db8:1::5/64")
	add("beside-a-pod", vm, "shop/lan", "192.0.2.7/24", "2001:db8:1::6/64", "fe80::6/64")
	add("slaac", vm, "shop/lan", "2001:db8:2::ff:fe00:1/64", "2001:db8:2::1234/64")
	add("static", vm, "shop/lan", "2001:db8:3::7/64")
	add("elsewhere", vm, "shop/dmz", "2001:db8:1::8/64")
	want := []string{"2001:db8:1::8 (shop/elsewhere)", "2001:db8:3::7 (shop/static)"}
	if diff := cmp.Diff(want, guestsInUnknownPrefixes(pods)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
