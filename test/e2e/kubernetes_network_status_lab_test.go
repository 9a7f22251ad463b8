// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestNetworkStatus has the real Multus write network-status before a pod has its IPv6 address. The node daemon must
// add that address, and add it again after a writer has put back a stale copy, as a hot-plug can.
func TestNetworkStatus(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{
		Lab:      lab.Options{DNSMasqArgs: routerAdvertisementArgs},
		NodeArgs: []string{"--update-network-status"},
	})
	w.setIPAM(podnet.IPAM{IPv6: podnet.IPv6SLAAC})
	multus, err := w.installMultus()
	w.must(err)
	pod := w.Pod("default", "web", 0, "")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
	w.must(w.PutPod(pod))
	name := w.addNetns("web")
	_, err = multus.Add(t.Context(), kube.Sandbox{Pod: pod, ContainerID: name, Netns: w.Lab.NetnsPath(name)})
	w.must(err)
	added, err := w.GetPod("default", "web")
	w.must(err)
	ipv4 := w.statusOf(pod, "net1")
	clusterAddress := w.statusOf(pod, "eth0")

	waitForBoth := func() {
		t.Helper()
		w.eventually(func() string {
			e, _ := w.entry(pod, "default/lan")
			if len(e.IPv6()) != 1 {
				return fmt.Sprintf("the pod has %v", e.Addrs)
			}
			if got, want := w.statusOf(pod, "net1"), ipv4+" "+e.IPv6()[0].Addr().String(); got != want {
				return fmt.Sprintf("network-status has %q, want %q", got, want)
			}
			return ""
		})
	}
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:1::1/64"))
	waitForBoth()
	w.must(w.ChangePod("default", "web", func(pod *corev1.Pod) {
		pod.Annotations[networkstatus.Annotation] = added.Annotations[networkstatus.Annotation]
	}))
	waitForBoth()
	if got := w.statusOf(pod, "eth0"); got == "" || got != clusterAddress {
		t.Errorf("the cluster network has %q in network-status, want %q", got, clusterAddress)
	}
}

// TestNetworkStatusFollowsLease installs the chart with its default values, and has the server give a pod's address to
// another pod. Each pod's network-status must then name the address that the pod has.
func TestNetworkStatusFollowsLease(t *testing.T) {
	t.Parallel()
	useChart(t, installation.InPlace, "values.yaml")
	hosts := filepath.Join(t.TempDir(), "hosts")
	w := newKubeWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: append([]string{"--dhcp-hostsfile=" + hosts}, quickRenewalArgs...)}})
	multus, err := w.installMultus()
	w.must(err)
	start := func(name string) *corev1.Pod {
		pod := w.Pod("default", name, 0, "")
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
		w.must(w.PutPod(pod))
		netns := w.addNetns(name)
		_, err := multus.Add(t.Context(), kube.Sandbox{Pod: pod, ContainerID: netns, Netns: w.Lab.NetnsPath(netns)})
		w.must(err)
		return pod
	}
	waitForStatus := func(pod *corev1.Pod, want string) {
		t.Helper()
		w.eventually(func() string {
			if got := w.statusOf(pod, "net1"); got != want {
				return fmt.Sprintf("network-status of %s has %q, want %q", pod.Name, got, want)
			}
			return ""
		})
	}
	web := start("web")
	former := w.statusOf(web, "net1")

	const now = "10.1.192.77"
	w.must(w.Lab.DHCP.Stop())
	w.must(os.WriteFile(hosts, fmt.Appendf(nil, "%s,%s\n%s,%s\n", podMAC("web"), now, podMAC("db"), former), 0o644))
	w.must(w.Lab.DHCP.Start(t.Context()))
	waitForStatus(web, now)
	waitForStatus(start("db"), former)
}
