// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// sharedAnnotation names the setting that an installation needs if it shares OVN-Kubernetes' pod annotation. Manifests that
// can't look at the cluster let the daemons write only their own annotation.
func (a *analysis) sharedAnnotation() {
	c := a.cluster
	if c.AnnotationKeyErr != nil || c.AnnotationKey != podnet.Annotation {
		return
	}
	var pods []string
	for _, p := range c.AttachedPods {
		pods = append(pods, p.name())
	}
	if len(pods) > 0 {
		a.found("shared annotation", "on %s: %s", plaintext.Count(len(pods), "pod"), plaintext.FirstFew(pods, namedPods))
	}
	a.todo("The daemons share OVN-Kubernetes' pod annotation. With \"helm template\" or Argo CD, set the chart value annotationKey to %s. "+
		"With kustomize, add the component shared-annotation. Otherwise no new pod starts, and the daemons can't record a running pod's new address "+
		"(docs/installation/ovn-kubernetes.md#the-annotations-key).", podnet.Annotation)
}
