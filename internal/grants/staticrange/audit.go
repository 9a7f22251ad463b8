// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"cmp"
	"errors"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// auditedPods returns the selector of the pods that a grant puts into audit mode, or nil if it has no such mode. After an
// error, the selector matches all pods that the grant may be meant for.
func auditedPods(spec v1alpha1.NetworkGrantSpec) (labels.Selector, error) {
	selector, err := limit.Selector("spec.podSelector", cmp.Or(spec.PodSelector, &metav1.LabelSelector{}))
	if err != nil {
		selector = labels.Everything()
	}
	switch {
	case spec.PortSecurity == v1alpha1.PortSecurityAudit:
		return selector, err
	case spec.PortSecurity == v1alpha1.PortSecurityEnforce:
		return nil, err
	case spec.PortSecurity != "":
		return selector, invalid("spec.portSecurity", string(spec.PortSecurity), "must be Enforce or Audit")
	case spec.PodSelector != nil:
		return nil, errors.New("spec: podSelector needs portSecurity, and doesn't narrow ranges or privileges")
	}
	return nil, nil
}

// KeptInAuditMode returns the selector of the pods that a void grant keeps in audit mode, or nil. The void spec may have
// another mode or selector than the one that was in effect. last is the grant's previous item, which is nil after a restart.
func (o Object) KeptInAuditMode(last *Item) labels.Selector {
	if last != nil && last.AuditedPods != nil {
		return last.AuditedPods
	}
	mayHaveAudited := last == nil && o.RecordedMode == "" && o.Mode != "" && !o.isNew
	if o.RecordedMode == v1alpha1.PortSecurityAudit || mayHaveAudited {
		return labels.Everything()
	}
	return o.AuditedPods
}

// Audits reports whether the list puts a pod into audit mode. A void item only keeps a pod in that mode, so that a
// mistake in an edit cuts off no running workload.
func (l List) Audits(namespace string, podLabels map[string]string, isAudited bool) bool {
	return slices.ContainsFunc(l.auditing, func(it *Item) bool {
		applies := it.Err == nil || isAudited
		return applies && slices.Contains(it.Namespaces, namespace) && it.AuditedPods.Matches(labels.Set(podLabels))
	})
}
