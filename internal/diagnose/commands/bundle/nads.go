// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// eachSharedNAD calls see for the NADs of other namespaces that the pods of the bundle's namespace use.
func (c *collector) eachSharedNAD(ctx context.Context, see func(*unstructured.Unstructured)) error {
	used := sets.New[string]()
	failures := c.api.EachPod(ctx, c.Namespace, "", func(pods []corev1.Pod) error {
		for i := range pods {
			used.Insert(nadsOf(&pods[i])...)
		}
		return nil
	})
	for _, key := range sets.List(used) {
		namespace, name, _ := strings.Cut(key, "/")
		if namespace == c.Namespace || !finding.IsObjectName(namespace) || !finding.IsObjectName(name) {
			continue
		}
		switch nad, err := c.api.NAD(ctx, namespace, name); {
		case err == nil:
			see(nad)
		case !apierrors.IsNotFound(err):
			failures = errors.Join(failures, fmt.Errorf("%s: %w", key, err))
		}
	}
	return failures
}

// nadsOf returns the NADs that a pod selects or is attached to.
func nadsOf(pod *corev1.Pod) (nads []string) {
	for _, e := range selection.Parse(pod.Annotations, pod.Namespace).Elements() {
		nads = append(nads, e.Namespace+"/"+e.Name)
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // It has no keys if it can't be read.
	for _, key := range networks.Keys() {
		nads = append(nads, podnet.NADName(key))
	}
	return nads
}
