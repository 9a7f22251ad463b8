// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// vmName returns the "namespace/name" of a pod's virtual machine; "" if there is none.
func vmName(namespace string, p *Pod) string {
	if p == nil || p.VM == "" {
		return ""
	}
	return namespace + "/" + p.VM
}

// sameGuest reports whether two pods, which may be nil, are for the same guest.
func sameGuest(a, b *Pod) bool {
	if a == nil || b == nil || a.VM == "" || b.VM == "" {
		return false
	}
	return a.Namespace == b.Namespace && a.VM == b.VM || a.receivesGuestFrom(b) || b.receivesGuestFrom(a)
}

// SameVM reports whether two ports belong to the same guest, which may have its addresses on both.
func (s *Objects) SameVM(a, b rowgroup.Key) bool {
	return sameGuest(s.Pods.Get(a.PodName()), s.Pods.Get(b.PodName()))
}

// PodsOfGuest returns the names of all pods that belong to the same guest as p, including p. It returns none if p is nil
// or not a VM's pod.
func (s *Objects) PodsOfGuest(p *Pod) []string {
	var names []string
	for _, vm := range p.vmNames() {
		for name := range s.podsByVM.Get(vm) {
			if sameGuest(p, s.Pods.Get(name)) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// vmNames returns the keys under which the index podsByVM lists a pod: its own VM, and the source VM of its migration.
func (p *Pod) vmNames() []string {
	switch {
	case p == nil || p.VM == "":
		return nil
	case p.SourceVM == "":
		return []string{vmName(p.Namespace, p)}
	}
	return []string{vmName(p.Namespace, p), p.SourceVM}
}

// receivesGuestFrom reports whether p is, or was, the target of a migration from the VM of another pod. Once the guest
// has arrived, newer pods of the source VM count as unrelated, because that VM's owner no longer controls the guest.
func (p *Pod) receivesGuestFrom(other *Pod) bool {
	return p.SourceVM == vmName(other.Namespace, other) && (p.Launcher.Awaited() || !other.Created.After(p.Created))
}

// PodRunningGuest returns the name of the pod in which the VM of the virt-launcher pod launcher currently runs, or ""
// if it runs in none. The pod named ignored is not considered.
func (s *Objects) PodRunningGuest(launcher *Pod, ignored string) string {
	var names []string
	var launchers []podnet.Launcher
	for _, name := range s.PodsOfGuest(launcher) {
		if p := s.Pods.Get(name); p.Active && name != ignored {
			names, launchers = append(names, name), append(launchers, p.Launcher)
		}
	}
	if i := podnet.GuestPod(launchers); i >= 0 {
		return names[i]
	}
	return ""
}

// MayBeFromOVNKubeNode reports whether a VM's entry lacks all that our node daemon writes about a NIC and its DHCP
// server.
func (e Entry) MayBeFromOVNKubeNode() bool {
	return e.Err == nil && e.vm == nil && !e.Server.IsValid() && e.Static == nil && e.Answer == nil && e.LeasesIPv4()
}

// IsOVNKubeGuest reports whether ovnkube-node has attached a VM's NIC. No node daemon watches such a guest, so its address is
// never confirmed, and its port stays open.
func (e Entry) IsOVNKubeGuest() bool {
	return e.IsVM && e.State == "" && e.MayBeFromOVNKubeNode()
}

// IsOVNKubeTarget reports whether ovnkube-node has attached a pod that is, or was, the target of a migration.
func (p *Pod) IsOVNKubeTarget(e Entry) bool {
	return p.Launcher.Target && e.IsOVNKubeGuest()
}
