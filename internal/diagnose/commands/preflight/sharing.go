// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/sharing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// sharedList returns the list that the installed node daemons have, or would have by default.
func (c Cluster) sharedList() (list sharing.List) {
	for _, container := range containers(c.nodeDaemons()) {
		if slices.ContainsFunc(container.Args, func(arg string) bool { return strings.HasPrefix(arg, sharing.Flag) }) {
			list, _ = sharing.Parse(lastValue(container.Args, sharing.Flag)) // With a mistake, the daemons don't start.
		}
	}
	return list.OrDefault()
}

// sharedNetworks reports the pods whose successors this version would refuse their networks, and the list that allows them.
func (a *analysis) sharedNetworks() {
	if err := a.cluster.AttachedPodsErr; err != nil {
		a.unknown("shared networks", "%v", err)
		return
	}
	shared := a.cluster.sharedList()
	refused := a.cluster.podsRefusedBy(shared)
	if len(refused) == 0 {
		return
	}
	nads := slices.Sorted(maps.Keys(refused))
	for _, nad := range nads {
		a.found("not shared", "%s, which pods of other namespaces use: %s", nad, podsByNamespace(refused[nad]))
	}
	needed := slices.Concat(shared, nads)
	a.todo("Decide which networks to share. The pods under \"not shared\" keep running, but new ones are refused. To let every namespace use those networks, "+
		"add --set-json %s to helm upgrade, or give the node daemon %s.",
		shellWord(sharing.ChartValue+"="+compactJSON(needed)), shellWord(sharing.Flag+"="+strings.Join(needed, ",")))
}

// podsRefusedBy returns the pods that a list doesn't allow their NADs, by NAD. It leaves out the VLANs of trunks, which have always needed
// a list.
func (c Cluster) podsRefusedBy(shared sharing.List) map[string][]*corev1.Pod {
	isGenerated := map[string]bool{}
	for _, nad := range c.NADs {
		isGenerated[nad.Name] = nad.IsGenerated
	}
	refused := map[string][]*corev1.Pod{}
	for _, p := range c.AttachedPods {
		for nadKey, entry := range p.Entries {
			nad := podnet.NADName(nadKey)
			if !trunk.IsVLAN(entry.NIC.Interface) && !shared.Verdict(p.Pod.Namespace, nad).Allows(isGenerated[nad]) {
				refused[nad] = append(refused[nad], p.Pod)
			}
		}
	}
	return refused
}

// podsByNamespace names the first pod of each namespace, and counts the others.
func podsByNamespace(all []*corev1.Pod) string {
	pods := map[string][]string{}
	for _, pod := range all {
		pods[pod.Namespace] = append(pods[pod.Namespace], pod.Name)
	}
	var texts []string
	for _, namespace := range slices.Sorted(maps.Keys(pods)) {
		names := slices.Compact(slices.Sorted(slices.Values(pods[namespace])))
		text := namespace + "/" + names[0]
		if len(names) > 1 {
			text += fmt.Sprintf(" and %d more", len(names)-1)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}
