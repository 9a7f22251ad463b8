// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/sharing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ForeignAttachment is a pod's attachment to the NAD "namespace/name" of another namespace.
type ForeignAttachment struct {
	Namespace, Pod, NAD string
}

func readForeignAttachments(ctx context.Context, config *rest.Config) (found []ForeignAttachment, err error) {
	client, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	pods := client.Resource(corev1.SchemeGroupVersion.WithResource("pods"))
	list := func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return pods.List(ctx, o) }
	err = pager.New(list).EachListItem(ctx, metav1.ListOptions{}, func(pod runtime.Object) error {
		found = append(found, foreignAttachmentsOf(pod.(*metav1.PartialObjectMetadata).ObjectMeta)...)
		return nil
	})
	return found, err
}

// foreignAttachmentsOf reads a pod's entries, which also have the networks that Multus attaches unasked. It leaves out the VLANs of trunks,
// which have always needed a list.
func foreignAttachmentsOf(pod metav1.ObjectMeta) (found []ForeignAttachment) {
	for _, annotation := range []string{podnet.Annotation, podnet.OwnAnnotation} {
		networks, _ := podnet.ParseNetworks(pod.Annotations[annotation]) // health reports what is unreadable.
		for _, key := range networks.Keys() {
			e, _, _ := networks.Entry(key)
			if !strings.HasPrefix(key, pod.Namespace+"/") && !trunk.IsVLAN(e.NIC.Interface) {
				found = append(found, ForeignAttachment{Namespace: pod.Namespace, Pod: pod.Name, NAD: podnet.NADName(key)})
			}
		}
	}
	return found
}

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
	if err := a.cluster.ForeignAttachmentsErr; err != nil {
		a.unknown("shared networks", "%v", err)
		return
	}
	ours := map[string]NAD{}
	for _, nad := range a.cluster.NADs {
		if config := nadconfig.Read(nad.Name, nad.Config, ""); config.Ours && !(config.HasOVNKubernetesType() && a.besideOVNKubernetes()) {
			ours[nad.Name] = nad
		}
	}
	shared := a.cluster.sharedList()
	refused := map[string][]ForeignAttachment{}
	for _, f := range a.cluster.ForeignAttachments {
		if nad, ok := ours[f.NAD]; ok && !shared.Verdict(f.Namespace, f.NAD).Allows(nad.IsGenerated) {
			refused[f.NAD] = append(refused[f.NAD], f)
		}
	}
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

// podsByNamespace names the first pod of each namespace, and counts the others.
func podsByNamespace(attachments []ForeignAttachment) string {
	pods := map[string][]string{}
	for _, f := range attachments {
		pods[f.Namespace] = append(pods[f.Namespace], f.Pod)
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
