// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// User gives a person access to the directory, as kubeuser.User does to the API.
type User struct{ *Dir }

// EachPod calls see for the pods of a namespace on a node, ordered by name. "" stands for all
// namespaces, or for all nodes.
func (u User) EachPod(ctx context.Context, namespace, node string, see func([]corev1.Pod) error) error {
	pods, err := u.ListPods(ctx, namespace, nil)
	if err != nil {
		return err
	}
	var out []corev1.Pod
	for _, pod := range pods {
		if node == "" || pod.Spec.NodeName == node {
			out = append(out, *pod)
		}
	}
	slices.SortFunc(out, func(a, b corev1.Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return see(out)
}

// FollowPods calls begin, then changed for each pod that EachPod would see, and again for each that changes,
// until ctx ends.
func (u User) FollowPods(ctx context.Context, namespace, node string, begin func(), changed func(*corev1.Pod)) error {
	begin()
	// A Dir reports each change to one Run only, and u's may be the controller's.
	own, err := Open(u.path, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	return own.watch(ctx, func(kind, in, name string) {
		if kind != "Pod" || namespace != "" && in != namespace {
			return
		}
		if pod := own.Pod(in, name); pod != nil && (node == "" || pod.Spec.NodeName == node) {
			changed(pod)
		}
	}, func() {})
}

// NAD reads a NetworkAttachmentDefinition.
func (u User) NAD(_ context.Context, namespace, name string) (*unstructured.Unstructured, error) {
	nad := u.Object("NetworkAttachmentDefinition", namespace, name)
	if nad == nil {
		return nil, u.notFound(schema.GroupResource{Group: "k8s.cni.cncf.io", Resource: "network-attachment-definitions"}, namespace, name)
	}
	return nad, nil
}

// NADConfig reads the spec.config of a NetworkAttachmentDefinition.
func (u User) NADConfig(ctx context.Context, namespace, name string) (string, error) {
	nad, err := u.NAD(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	config, _, err := unstructured.NestedString(nad.Object, "spec", "config")
	return config, err
}

// eventTTL is how long the Kubernetes API keeps an Event by default.
const eventTTL = time.Hour

// EachWarning calls see for each present problem of a pod of a namespace, and for the node daemon's warnings
// of the last hour. "" stands for all namespaces, or for all pods.
func (u User) EachWarning(_ context.Context, namespace, name string, see func(*corev1.Event)) error {
	for _, key := range u.keys() {
		if key.Kind != "Pod" || namespace != "" && key.Namespace != namespace || name != "" && key.Name != name {
			continue
		}
		events, err := readEvents(u.reportPath(key))
		if err != nil {
			return fmt.Errorf("read the problems of %s: %w", key, err)
		}
		fromNode, err := readEvents(u.eventPath(key))
		if err != nil {
			return fmt.Errorf("read the events of %s: %w", key, err)
		}
		for _, e := range fromNode {
			if e.Type == corev1.EventTypeWarning && time.Since(e.LastTimestamp.Time) < eventTTL {
				e.Source.Component = podevent.NodeComponent
				events = append(events, e)
			}
		}
		for i := range events {
			see(&events[i])
		}
	}
	return nil
}

// EachNAD calls see for the NetworkAttachmentDefinitions of a namespace, or of all namespaces for "".
func (u User) EachNAD(_ context.Context, namespace string, see func(*unstructured.Unstructured)) error {
	u.eachObject(kindNAD, namespace, see)
	return nil
}

// EachClusterNetwork calls see for the ClusterUserDefinedNetworks.
func (u User) EachClusterNetwork(_ context.Context, see func(*unstructured.Unstructured)) error {
	u.eachObject(cudn.Kind, "", see)
	return nil
}

func (u User) eachObject(kind, namespace string, see func(*unstructured.Unstructured)) {
	for _, key := range u.keys() {
		if key.Kind != kind || namespace != "" && key.Namespace != namespace {
			continue
		}
		if object := u.Object(kind, key.Namespace, key.Name); object != nil {
			see(object)
		}
	}
}

// NADOwner returns the object that controls a NetworkAttachmentDefinition; nil if there is none, or no such NAD.
func (u User) NADOwner(_ context.Context, namespace, name string) *metav1.OwnerReference {
	nad := u.Object("NetworkAttachmentDefinition", namespace, name)
	if nad == nil {
		return nil
	}
	return metav1.GetControllerOf(nad)
}

// EachAdoption calls see for the Lease of each adopted address.
func (u User) EachAdoption(ctx context.Context, see func(*coordinationv1.Lease)) error {
	watch, stop := context.WithCancel(ctx)
	defer stop()
	listed := false
	err := u.WatchAdoptions(watch, func(_ string, lease *coordinationv1.Lease) {
		if !listed && lease != nil {
			see(lease)
		}
	}, func() {
		listed = true
		stop()
	})
	if listed {
		return nil
	}
	return err
}

// EachPolicy calls see for the MultiNetworkPolicies of a namespace.
func (u User) EachPolicy(_ context.Context, namespace string, see func(*unstructured.Unstructured)) error {
	u.eachObject(kindPolicy, namespace, see)
	return nil
}

// NamespaceLabels returns the labels of a namespace. A directory need not have an object for it.
func (u User) NamespaceLabels(_ context.Context, name string) (map[string]string, error) {
	namespace := u.Object("Namespace", "", name)
	if namespace == nil {
		return nil, nil
	}
	return namespace.GetLabels(), nil
}
