// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
)

func (b *labBed) startWorkloads() {
	all := b.site.Workloads
	for i, w := range all {
		switch {
		case w.Kind == oracle.Pod, w.Kind == oracle.StaticPod, w.Kind == oracle.DeniedPod:
			b.startSitePod(w)
		case w.Kind == oracle.TaggedVLAN:
			b.startSiteTrunk(all[i-1], w)
		case i+1 == len(all) || all[i+1].Kind != oracle.TaggedVLAN:
			b.startSiteGuest(w, b.machineOnLAN(w.Name))
		}
	}
}

func (b *labBed) putSitePod(w oracle.Workload) *corev1.Pod {
	pod := b.Pod("default", w.Name, w.Node, "uid-"+w.Name)
	pod.Labels = map[string]string{"kind": string(w.Kind)}
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name":"lan","mac":%q}]`, w.NIC.MAC)}
	if w.Kind == oracle.StaticPod {
		requestStaticAddresses(pod.Annotations, []string{w.Hosts[0].Addr.String()}, nil)
	}
	b.must(b.PutPod(pod))
	return pod
}

func (b *labBed) startSitePod(w oracle.Workload) {
	pod := b.putSitePod(w)
	netns := b.addNetns(w.Name)
	b.callCNI(w.Node, b.Attach("ADD", pod, b.lan, netns))
	b.addRemoteRoute(netns, w.Subnet, w.Hosts[0].Addr)
	b.workloads[podNetwork{pod.Name, "default/lan"}] = w
}

func (b *labBed) startSiteGuest(w oracle.Workload, m *kubevirt.Machine) *importedVM {
	m.NIC("nic1").MAC = w.NIC.MAC.String()
	station, hasStation := w.Station()
	if hasStation {
		m.Annotations = map[string]string{"ovn-dhcp-ipam/appliance": "true"}
	}
	v := b.startImported(m, w.Node)
	b.workloads[podNetwork{v.pod.Name, "default/lan"}] = w
	if b.site.IsCloned(w) {
		v.guest.ClientArgs = clonedClientArgs
		b.answering[w.Name] = v.guest.Netns
	}
	switch {
	case w.Kind == oracle.IdleNIC, w.Kind == oracle.Bridge:
		b.runIn(v.guest.Netns, "sysctl", "-qw", "net.ipv6.conf.eth0.disable_ipv6=1")
	case w.Kind == oracle.StaticGuest:
		v.useAddress(w.Subnet.OnLink(w.Hosts[0].Addr))
	case b.site.Family != oracle.IPv6:
		b.must(v.guest.Start(b.t.Context()))
	}
	if w.Kind == oracle.StaticGuest || w.UsesLease() {
		b.addRemoteRoute(v.guest.Netns, w.Subnet, w.Hosts[0].Addr)
	}
	if hasStation {
		s, err := v.guest.AddStation(b.t.Context(), station.MAC, "station-"+w.Name)
		b.must(err)
		b.must(s.Start(b.t.Context()))
		b.addRemoteRoute(s.Netns, w.Subnet, station.Addr)
	}
	return v
}

func (b *labBed) startSiteTrunk(untagged, tagged oracle.Workload) {
	v := b.startSiteGuest(untagged, b.machineWithTrunk(untagged.Name, b.vlan.network.Name))
	_, err := v.guest.LeaseOnVLAN(b.t.Context(), b.vlan.id)
	b.must(err)
	b.addRemoteRoute(v.guest.Netns, tagged.Subnet, tagged.NIC.Addr)
	b.workloads[podNetwork{v.pod.Name, b.vlan.key()}] = tagged
}
