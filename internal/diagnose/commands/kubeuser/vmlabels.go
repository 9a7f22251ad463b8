// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// SelectorLabels returns a function that finds out by which labels the controller's selectors see a pod. That reads the
// controllers' flag once, and the VirtualMachine at most once for each pod. It is not safe for concurrent use.
func (u *User) SelectorLabels(ctx context.Context, daemonNamespace func() (string, error)) func(*corev1.Pod) vmlabels.View {
	readPrefixes := sync.OnceValues(func() (vmlabels.Prefixes, error) {
		prefixes, err := u.vmLabelPrefixes(ctx, daemonNamespace)
		if err != nil {
			return nil, fmt.Errorf("can't tell which labels of a VirtualMachine the controller uses: %w", err)
		}
		return prefixes, nil
	})
	views := map[types.UID]vmlabels.View{}
	return func(pod *corev1.Pod) vmlabels.View {
		name := kube.VMNameOf(pod)
		if name == "" {
			return vmlabels.View{Labels: pod.Labels}
		}
		if _, isRead := views[pod.UID]; !isRead {
			prefixes, prefixesErr := readPrefixes()
			namespace := pod.Namespace
			readVM := sync.OnceValues(func() (map[string]string, error) { return u.vmLabels(ctx, namespace, name) })
			record := vmlabels.RecordIn(podnet.AnnotationKeyOf(pod).Value(pod))
			views[pod.UID] = vmlabels.NewView(pod.Labels, record, prefixes, prefixesErr, readVM)
		}
		return views[pod.UID]
	}
}

// vmLabelPrefixes returns the prefixes on which all controllers agree.
func (u *User) vmLabelPrefixes(ctx context.Context, daemonNamespace func() (string, error)) (vmlabels.Prefixes, error) {
	namespace, err := daemonNamespace()
	var lists []string
	if err == nil {
		lists, err = u.ControllerFlag(ctx, namespace, vmlabels.Flag)
	}
	switch {
	case apierrors.IsForbidden(err):
		return nil, errors.New("you may not read the controller's pods")
	case err != nil:
		return nil, err
	case len(lists) == 0:
		return nil, fmt.Errorf("namespace %s has no pod of the controller", namespace)
	case len(lists) > 1:
		return nil, fmt.Errorf("the controller's pods have different values of --%s", vmlabels.Flag)
	}
	return vmlabels.Parse(lists[0])
}

// vmLabels is a vmlabels.ReadVM for any VirtualMachine.
func (u *User) vmLabels(ctx context.Context, namespace, name string) (map[string]string, error) {
	vm, err := u.dynamic.Resource(kube.VMResource()).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case apierrors.IsForbidden(err):
		return nil, fmt.Errorf("you may not read VirtualMachine %s/%s, whose labels may count for its pod", namespace, name)
	case err != nil:
		return nil, fmt.Errorf("read VirtualMachine %s/%s: %w", namespace, name, err)
	}
	labels := map[string]string{}
	maps.Copy(labels, vm.GetLabels())
	return labels, nil
}
