// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// reconsider keeps the findings of an attachment that can be trusted, and narrows down their causes by those of other nodes. A watch
// prints each change at once, which is too early for the latter.
func (l *lister) reconsider(pod *corev1.Pod, a *status.Attachment) {
	findings := l.daemons().Trusted(a.Node, a.Findings)
	if len(findings) < len(a.Findings) && !slices.ContainsFunc(findings, assess.CutsOff) {
		a.Reachability = status.ReachabilityUnknown
	}
	if !l.daemons().MayControl(a.Node) {
		a.Binding = ""
	}
	if !l.watching {
		findings = siterules.Narrowed(pod, a.Network, findings, l.siteViews)
		findings = assess.GivenOtherNodes(a.Network, findings, l.siteViews)
	}
	a.Findings = nil
	a.Problems = nil
	a.AddFindings(findings)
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
	err := l.from.EachPod(l.ctx, "", "", add)
	views.IsPartial = err != nil
	if apierrors.IsForbidden(err) {
		_ = l.from.EachPod(l.ctx, namespace, "", add)
	}
	return views
}
