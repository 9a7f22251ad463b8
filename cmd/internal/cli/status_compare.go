// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cmd/internal/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// compareWithOtherNodes narrows down the causes of an attachment's findings. A watch prints each change at once, which is too
// early for that.
func (l *lister) compareWithOtherNodes(pod *corev1.Pod, a *status.Attachment) {
	if l.watching {
		return
	}
	narrowed := siterules.Narrowed(pod, a.Network, a.Findings, l.siteViews)
	a.Findings = nil
	a.Problems = nil
	a.AddFindings(narrowed)
}

// readSiteViews reads the entries in all namespaces, or else in one. What it can't read only leaves more causes.
func (l *lister) readSiteViews(namespace string) siterules.Views {
	views := siterules.NewViews(time.Now(), func(nad string) *podnet.NetConf { return l.nad(nad).Conf })
	_ = l.from.EachNAD(l.ctx, "", func(nad *unstructured.Unstructured) { // This saves a request for each.
		d := netcheck.DefinitionOf(nad)
		l.nads[d.Key()] = listedNAD{Config: d.Read("")}
	})
	add := func(pods []corev1.Pod) error {
		for i := range pods {
			if podnet.Live(&pods[i]) && l.daemons().MayServe(pods[i].Spec.NodeName) {
				views.Add(&pods[i])
			}
		}
		return nil
	}
	if apierrors.IsForbidden(l.from.EachPod(l.ctx, "", "", add)) {
		_ = l.from.EachPod(l.ctx, namespace, "", add)
	}
	return views
}
