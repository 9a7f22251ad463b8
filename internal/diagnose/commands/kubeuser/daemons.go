// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
)

// AppLabel is the label by which the daemons' pods are found. NodeApp and ControllerApp are its values.
const (
	AppLabel      = kuberules.AppLabel
	NodeApp       = "ovn-dhcp-ipam-node"
	ControllerApp = "ovn-dhcp-ipam-controller"
)

const daemonSelector = AppLabel + " in (" + NodeApp + "," + ControllerApp + ")"

// DaemonContainer returns the container that runs a pod's daemon. A webhook may have added others, also before it. If none has
// the name that our manifests give it, the first one counts.
func DaemonContainer(pod *corev1.Pod) corev1.Container {
	containers := pod.Spec.Containers
	if len(containers) == 0 {
		return corev1.Container{}
	}
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return "ovn-dhcp-ipam-"+c.Name == pod.Labels[AppLabel] })
	return containers[max(i, 0)]
}

// DaemonNamespace returns the namespace of the daemons' pods: usual if it has any. Any tenant
// can put their label on a pod, so elsewhere only node daemons on the host's network count, and only in one namespace.
func (u *User) DaemonNamespace(ctx context.Context, usual string) (string, error) {
	pods, usualErr := u.typed.CoreV1().Pods(usual).List(ctx, metav1.ListOptions{LabelSelector: daemonSelector, Limit: 1})
	if usualErr == nil && len(pods.Items) > 0 {
		return usual, nil
	}
	found := sets.New[string]()
	err := u.EachDaemon(ctx, metav1.NamespaceAll, func(pod *corev1.Pod) {
		if pod.Labels[AppLabel] == NodeApp && pod.Spec.HostNetwork {
			found.Insert(pod.Namespace)
		}
	})
	if err != nil && usualErr != nil {
		return "", usualErr // Nothing suggests that the daemons are elsewhere.
	}
	if err != nil {
		return "", fmt.Errorf("find the daemons' namespace (you can set it with --daemon-namespace): %w", err)
	}
	switch namespaces := sets.List(found); len(namespaces) {
	case 0:
		return u.namespaceOfRights(ctx, usual), nil
	case 1:
		return namespaces[0], nil
	default:
		return "", fmt.Errorf("namespaces %s have pods of %s: choose one with --daemon-namespace", strings.Join(namespaces, ", "), NodeApp)
	}
}

// namespaceOfRights returns the namespace of an installation whose pods Kubernetes doesn't create. Any tenant can imitate
// our DaemonSet, but not the binding of its rights. It returns usual for a user who may not read that.
func (u *User) namespaceOfRights(ctx context.Context, usual string) string {
	binding, err := u.typed.RbacV1().ClusterRoleBindings().Get(ctx, NodeApp, metav1.GetOptions{})
	if err != nil || len(binding.Subjects) != 1 {
		return usual
	}
	return cmp.Or(binding.Subjects[0].Namespace, usual)
}

// EachDaemon calls see for the pods of node daemons and controllers in a namespace.
func (u *User) EachDaemon(ctx context.Context, namespace string, see func(*corev1.Pod)) error {
	return u.eachLabeledPod(ctx, namespace, daemonSelector, see)
}

func (u *User) eachLabeledPod(ctx context.Context, namespace, selector string, see func(*corev1.Pod)) error {
	options := metav1.ListOptions{LabelSelector: selector}
	return eachPage(ctx, options, u.typed.CoreV1().Pods(namespace).List, func(pods *corev1.PodList) error {
		for i := range pods.Items {
			see(&pods.Items[i])
		}
		return nil
	})
}

// ControllerFlag returns the different values that the controllers' pods in a namespace have for a flag. One of them is ""
// if a controller lacks the flag.
func (u *User) ControllerFlag(ctx context.Context, namespace, flag string) ([]string, error) {
	values := sets.New[string]()
	err := u.eachLabeledPod(ctx, namespace, AppLabel+"="+ControllerApp, func(pod *corev1.Pod) {
		if !podend.Completed(pod) {
			values.Insert(flagValue(pod, flag))
		}
	})
	return sets.List(values), err
}

// flagValue returns the value of a flag in a pod's command, or "". Those of a repeated flag are separated by commas.
func flagValue(pod *corev1.Pod, flag string) string {
	var values []string
	for _, container := range pod.Spec.Containers {
		args := slices.Concat(container.Command, container.Args)
		for i, arg := range args {
			name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
			if !hasValue && i+1 < len(args) {
				value = args[i+1]
			}
			if name == flag && value != "" {
				values = append(values, value)
			}
		}
	}
	return strings.Join(values, ",")
}
