// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// workload is a pod, or a VM with all its pods.
type workload struct {
	namespace, name string
	isVM            bool
}

// selectedWorkloads follows the workloads of all zones that a grant selects for audit mode. They are collected when the
// grant changes, and then followed one by one.
type selectedWorkloads struct {
	// item is the version of the grant for which they were collected.
	item *staticrange.Item
	// attachments holds how many attachments each workload has on the network.
	attachments map[workload]int
}

// add counts an attachment on the grant's network if n is 1, and removes it if n is -1.
func (s *selectedWorkloads) add(p *input.Pod, e input.Entry, n int) {
	if !s.item.AuditedPods.Matches(labels.Set(p.Labels)) || !slices.Contains(s.item.Namespaces, p.Namespace) {
		return
	}
	w := workload{namespace: p.Namespace, name: e.Key.Pod()}
	if p.VM != "" {
		w = workload{namespace: p.Namespace, name: p.VM, isVM: true}
	}
	s.attachments[w] += n
	if s.attachments[w] == 0 {
		delete(s.attachments, w)
	}
}

// followWorkloads makes selected match the grants that are in effect on a network.
func (gs *Statuses) followWorkloads(network string) {
	known := map[*staticrange.Item]*selectedWorkloads{}
	for _, s := range gs.selected[network] {
		known[s.item] = s
	}
	delete(gs.selected, network)
	for _, v := range gs.ranges.verdicts[network] {
		if v.item.Err != nil || v.item.AuditedPods == nil {
			continue
		}
		if known[v.item] == nil {
			known[v.item] = gs.collectWorkloads(v.item)
		}
		collections.Put(gs.selected, network, v, known[v.item])
	}
}

func (gs *Statuses) collectWorkloads(item *staticrange.Item) *selectedWorkloads {
	s := &selectedWorkloads{item: item, attachments: map[workload]int{}}
	for nad := range gs.ranges.nadsByNetwork[item.Network] {
		for k := range gs.ports.OnNAD(nad) {
			if !slices.Contains(item.Namespaces, k.Namespace()) {
				continue // without unpacking the pod
			}
			if p, e, ok := gs.ranges.objects.EntryOf(k); ok {
				s.add(p, e, +1)
			}
			gs.ranges.objects.Pods.ReleaseRecent()
		}
	}
	return s
}

// CountEntry adds a valid entry of an active pod to the counts of the grants if n is 1, and removes it if n is -1.
func (gs *Statuses) CountEntry(p *input.Pod, e input.Entry, n int) {
	gs.Usage.countEntry(e, n)
	if len(gs.selected) == 0 {
		return
	}
	network := gs.ranges.NetworkOfNAD(e.Key.NAD())
	for v, s := range gs.selected[network] {
		before := len(s.attachments)
		s.add(p, e, n)
		if len(s.attachments) != before {
			v.hasStatus = false
			gs.stale[network] = true
		}
	}
}

// NADMoved has the addresses and workloads of a NAD counted on its new network instead of its old one.
func (gs *Statuses) NADMoved(nad, old, now string) {
	gs.Usage.nadMoved(nad, old, now)
	if gs.ports.HasPortsOnNAD(nad) {
		gs.forgetWorkloads(old)
		gs.forgetWorkloads(now)
	}
}

func (gs *Statuses) forgetWorkloads(network string) {
	for v := range gs.selected[network] {
		v.hasStatus = false
		gs.stale[network] = true
	}
	delete(gs.selected, network)
}
