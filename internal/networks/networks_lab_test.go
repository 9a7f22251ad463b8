// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package networks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestMain(m *testing.M) { lab.Main(m) }

// cluster is an API server, with methods for what its users do.
type cluster struct {
	*kube.ControlPlane
	t *testing.T
}

func newCluster(t *testing.T) cluster {
	t.Helper()
	c := cluster{kube.New(t, kube.Options{}), t}
	c.must(c.InstallCRDs(t.Context()))
	return c
}

// controller runs a Controller until the test ends, or until stop is called.
func (c cluster) controller() (stop func()) {
	c.t.Helper()
	n, err := New(Config{Kubernetes: c.Admin, PluginType: "ovn-k8s-cni-overlay", Log: slog.New(slog.NewTextHandler(c.t.Output(), nil))})
	c.must(err)
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			c.t.Errorf("the controller ended with %v", err)
		}
	})
	c.t.Cleanup(stop)
	return stop
}

func (c cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// eventually waits until missing returns "". Until then, it returns what is still missing.
func (c cluster) eventually(missing func() string) {
	c.t.Helper()
	poll.Eventually(c.t, poll.Missing(missing))
}

// apply creates or changes an object.
func (c cluster) apply(r schema.GroupVersionResource, text string, args ...any) {
	c.t.Helper()
	u := &unstructured.Unstructured{}
	c.must(yaml.Unmarshal(fmt.Appendf(nil, text, args...), &u.Object))
	_, err := c.Dynamic.Resource(r).Namespace(u.GetNamespace()).Apply(c.t.Context(), u.GetName(), u, metav1.ApplyOptions{FieldManager: "user", Force: true})
	c.must(err)
}

func (c cluster) namespace(name, floor string) {
	c.t.Helper()
	c.apply(schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}, "{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {floor: %s}}}", name, floor)
}

// network creates or changes a DHCP network for the namespaces of a floor.
func (c cluster) network(name, use, floor string) {
	c.t.Helper()
	c.apply(clusterwideResource(), "{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: %s, labels: {use: %s}}, spec: {namespaceSelector: {matchLabels: {floor: %s}}, "+
		"network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: plant floor, ipam: {mode: DHCP}}}}}", name, use, floor)
}

// pod creates a pod that is attached by a NAD.
func (c cluster) pod(namespace, name, nad string) {
	c.t.Helper()
	_, err := c.Client.CoreV1().Pods(namespace).Create(c.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{podnet.Annotation: fmt.Sprintf(`{"%s/%s/1":{}}`, namespace, nad)}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "c"}}},
	}, metav1.CreateOptions{})
	c.must(err)
}

func (c cluster) delete(r schema.GroupVersionResource, namespace, name string) {
	c.t.Helper()
	now := metav1.DeleteOptions{GracePeriodSeconds: new(int64)}
	if err := c.Dynamic.Resource(r).Namespace(namespace).Delete(c.t.Context(), name, now); !apierrors.IsNotFound(err) {
		c.must(err)
	}
}

func pods() schema.GroupVersionResource {
	return schema.GroupVersionResource{Version: "v1", Resource: "pods"}
}

// says waits until a network has this condition.
func (c cluster) says(network string, status metav1.ConditionStatus, reason, message string) {
	c.t.Helper()
	c.eventually(func() string {
		got := c.networks()[network]
		if got == nil {
			return "no network " + network
		}
		condition := meta.FindStatusCondition(got.Status.Conditions, networkCreated)
		if condition == nil || condition.Status != status || condition.Reason != reason || condition.Message != message {
			return fmt.Sprintf("condition of %s: %+v, want %s %s: %s", network, condition, status, reason, message)
		}
		return ""
	})
}

func (c cluster) networks() map[string]*v1.ClusterUserDefinedNetwork {
	c.t.Helper()
	return all[v1.ClusterUserDefinedNetwork](c, clusterwideResource())
}

// nadsNow returns all NADs, by namespace/name.
func (c cluster) nadsNow() map[string]*podnet.NetworkAttachmentDefinition {
	c.t.Helper()
	return all[podnet.NetworkAttachmentDefinition](c, nadResource())
}

func all[T any](c cluster, r schema.GroupVersionResource) map[string]*T {
	c.t.Helper()
	list, err := c.Dynamic.Resource(r).List(c.t.Context(), metav1.ListOptions{})
	c.must(err)
	out := map[string]*T{}
	for _, u := range list.Items {
		object := new(T)
		c.must(runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, object))
		out[strings.TrimPrefix(u.GetNamespace()+"/"+u.GetName(), "/")] = object
	}
	return out
}

// TestNetwork checks the NADs and the condition of a network from its creation to its deletion.
func TestNetwork(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.controller()
	const createdIn = "NetworkAttachmentDefinition has been created in following namespaces: "
	c.apply(clusterwideResource(), "{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: overlay}, spec: {namespaceSelector: {}, "+
		"network: {topology: Layer2, layer2: {role: Secondary, subnets: [10.0.0.0/16]}}}}")
	c.apply(namespacedResource(), "{apiVersion: k8s.ovn.org/v1, kind: UserDefinedNetwork, metadata: {name: overlay, namespace: default}, "+
		"spec: {topology: Layer2, layer2: {role: Secondary, subnets: [10.0.0.0/16]}}}")
	c.namespace("lab", "two")
	c.namespace("yard", "one")
	c.apply(nadResource(), "{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: lab, name: cameras}, spec: {config: '{}'}}")

	c.network("cameras", "cameras", "two")
	c.says("cameras", "False", podevent.NetworkAttachmentDefinitionSyncError, "foreign NetworkAttachmentDefinition with the desired name already exist [lab/cameras]")
	c.delete(nadResource(), "lab", "cameras")
	c.says("cameras", "True", podevent.NetworkAttachmentDefinitionCreated, createdIn+"[lab]")
	if f := c.networks()["cameras"].Finalizers; !slices.Equal(f, []string{cudn.Finalizer}) {
		t.Errorf("finalizers of the network: %v", f)
	}

	c.namespace("yard", "two")
	c.says("cameras", "True", podevent.NetworkAttachmentDefinitionCreated, createdIn+"[lab, yard]")
	c.pod("lab", "cam-1", "cameras")
	c.namespace("lab", "one")
	const inUse = "failed to delete NetworkAttachmentDefinition [lab/cameras]: network in use by the following pods: [lab/cam-1]"
	c.says("cameras", "False", podevent.NetworkAttachmentDefinitionSyncError, inUse)
	if c.nadsNow()["lab/cameras"].DeletionTimestamp != nil {
		t.Error("a NAD that pods use is being deleted")
	}
	c.delete(pods(), "lab", "cam-1")
	c.says("cameras", "True", podevent.NetworkAttachmentDefinitionCreated, createdIn+"[yard]")

	c.delete(nadResource(), "yard", "cameras")
	c.says("cameras", "False", podevent.NetworkAttachmentDefinitionDeleted, "NetworkAttachmentDefinition are being deleted: [yard/cameras]")
	c.namespace("yard", "one")
	c.says("cameras", "True", podevent.NetworkAttachmentDefinitionCreated, createdIn+"[]")

	c.namespace("lab", "two")
	c.says("cameras", "True", podevent.NetworkAttachmentDefinitionCreated, createdIn+"[lab]")
	c.pod("lab", "cam-1", "cameras")
	c.delete(clusterwideResource(), "", "cameras")
	c.says("cameras", "False", podevent.NetworkAttachmentDefinitionSyncError, inUse)
	c.delete(pods(), "lab", "cam-1")
	c.eventually(func() string {
		if networks, nads := c.networks(), c.nadsNow(); len(networks) > 1 || len(nads) > 0 {
			return fmt.Sprintf("left are %d networks and NADs %v", len(networks), slices.Collect(maps.Keys(nads)))
		}
		return ""
	})

	notServed := "this network needs OVN-Kubernetes: ovn-dhcp-ipam supports only ClusterUserDefinedNetworks with topology Localnet and ipam.mode DHCP"
	c.says("overlay", "False", podevent.NetworkNotServed, notServed)
	c.eventually(func() string {
		conditions := all[v1.UserDefinedNetwork](c, namespacedResource())["default/overlay"].Status.Conditions
		if len(conditions) != 1 || conditions[0].Message != notServed {
			return fmt.Sprintf("conditions of the UserDefinedNetwork: %+v", conditions)
		}
		return ""
	})
}
