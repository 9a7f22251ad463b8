// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// product begins the names of the daemons, and is the domain of their labels and annotations.
const product = "ovn-dhcp-ipam"

const objectFolder = "objects/"

// scope says in which namespace a bundle looks for the objects of a resource.
type scope int

const (
	withWorkloads scope = iota
	// usedByWorkloads adds the NADs of other namespaces that the pods use.
	usedByWorkloads
	withDaemons
	clusterWide
)

// An objectFile is a file of the bundle with the objects of one resource.
type objectFile struct {
	name  string
	scope scope
	// versions has the resource's versions in the order of preference.
	versions []schema.GroupVersionResource
	fields   []string
	// selects is nil if all objects are wanted.
	selects func(*unstructured.Unstructured) bool
}

func resource(group, name string, versions ...string) []schema.GroupVersionResource {
	var all []schema.GroupVersionResource
	for _, version := range versions {
		all = append(all, schema.GroupVersionResource{Group: group, Version: version, Resource: name})
	}
	return all
}

var (
	whole = []string{"spec", "status"}
	// conditionFields leaves out the message. The kubelet, OVN-Kubernetes and other programs put the errors of plugins there.
	conditionFields = below("status.conditions", "type", "status", "reason", "observedGeneration", "lastTransitionTime", "lastHeartbeatTime")
	// sharedFields are for the objects whose status other programs write too. Our own problems with them are in the Events.
	sharedFields = slices.Concat([]string{"spec"}, conditionFields)
	// podFields leaves out the message of an ended container, which can be the end of its output.
	podFields = slices.Concat(
		below("spec", "nodeName", "nodeSelector", "hostname", "hostNetwork", "hostUsers"),
		below("spec.containers", "name", "image", "ports", "resources"),
		below("status", "phase", "reason", "podIPs", "startTime"),
		conditionFields,
		below("status.containerStatuses", "name", "imageID", "ready", "restartCount", "state.running", "state.waiting.reason"),
		below("status.containerStatuses.lastState.terminated", "reason", "exitCode", "finishedAt"),
	)
	daemonPodFields = slices.Concat(podFields, below("spec.containers", "args", "securityContext"), below("spec.volumes", "name", "hostPath"))
	nodeFields      = slices.Concat(
		below("spec", "unschedulable", "taints"),
		below("status", "addresses", "capacity", "allocatable"),
		conditionFields,
		below("status.nodeInfo", "architecture", "osImage", "kernelVersion", "kubeletVersion", "containerRuntimeVersion"),
	)
	instanceFields = slices.Concat(
		below("spec", "networks"),
		below("spec.domain.devices.interfaces", "name", "macAddress", "model", "state", "bridge", "masquerade", "sriov", "binding"),
		below("status", "phase", "nodeName", "interfaces"),
		below("status.migrationState", "sourceNode", "targetNode", "targetPod", "startTimestamp", "endTimestamp", "completed", "failed"),
	)
	eventFields = []string{"involvedObject", "type", "reason", "message", "source", "count", "firstTimestamp", "lastTimestamp"}
)

// objectFiles lists all that a bundle copies from the API. It reads no Secret and no ConfigMap.
var objectFiles = []objectFile{
	{"daemon-pods", withDaemons, resource("", "pods", "v1"), daemonPodFields, isDaemon},
	{"leases", withDaemons, resource("coordination.k8s.io", "leases", "v1"), whole, nil},
	{"nodes", clusterWide, resource("", "nodes", "v1"), nodeFields, nil},
	{"namespaces", clusterWide, resource("", "namespaces", "v1"), nil, nil},
	{"networkgrants", clusterWide, []schema.GroupVersionResource{v1alpha1.NetworkGrantResource()}, whole, nil},
	{"clusteruserdefinednetworks", clusterWide, resource("k8s.ovn.org", "clusteruserdefinednetworks", "v1"), sharedFields, nil},
	{"userdefinednetworks", withWorkloads, resource("k8s.ovn.org", "userdefinednetworks", "v1"), sharedFields, nil},
	{"networkqoses", withWorkloads, resource("k8s.ovn.org", "networkqoses", "v1alpha1"), sharedFields, nil},
	{"network-attachment-definitions", usedByWorkloads, resource("k8s.cni.cncf.io", "network-attachment-definitions", "v1"), nil, nil},
	{"multi-networkpolicies", withWorkloads, resource("k8s.cni.cncf.io", "multi-networkpolicies", "v1beta2", "v1beta1"), sharedFields, nil},
	{"pods", withWorkloads, resource("", "pods", "v1"), podFields, mayBeAttached},
	{"virtualmachineinstances", withWorkloads, resource("kubevirt.io", "virtualmachineinstances", "v1"), instanceFields, nil},
	{"services", withWorkloads, resource("", "services", "v1"), sharedFields, hasOurAnnotation},
	{"endpointslices", withWorkloads, resource("discovery.k8s.io", "endpointslices", "v1"), []string{"addressType", "endpoints", "ports"}, isOurSlice},
	{"events", withWorkloads, resource("", "events", "v1"), eventFields, isOurEvent},
}

func isDaemon(pod *unstructured.Unstructured) bool {
	return strings.HasPrefix(pod.GetLabels()[kubeuser.AppLabel], product)
}

// mayBeAttached reports whether a pod selects a network, or has one of ours as its default network.
func mayBeAttached(pod *unstructured.Unstructured) bool {
	annotations := pod.GetAnnotations()
	if annotations[podnet.SelectionAnnotation] != "" || annotations[selection.DefaultNetworkAnnotation] != "" {
		return true
	}
	return hasOurAnnotation(pod) || strings.Contains(annotations[podnet.Annotation], `"ipam_mode"`)
}

func hasOurAnnotation(object *unstructured.Unstructured) bool {
	for key := range object.GetAnnotations() {
		if strings.HasPrefix(key, product+"/") {
			return true
		}
	}
	return false
}

func isOurSlice(slice *unstructured.Unstructured) bool {
	return slice.GetLabels()[discoveryv1.LabelManagedBy] == product
}

// isOurEvent leaves out the Events of others, since those of the kubelet quote the output of probes.
func isOurEvent(event *unstructured.Unstructured) bool {
	component, _, _ := unstructured.NestedString(event.Object, "source", "component")
	return isOurComponent(component)
}

func isOurComponent(name string) bool { return strings.HasPrefix(name, product) }

// readObjects returns the redacted objects of a file as YAML documents. A resource that the cluster doesn't serve has none.
func (c *collector) readObjects(ctx context.Context, file objectFile) ([]byte, error) {
	namespace := map[scope]string{withWorkloads: c.Namespace, usedByWorkloads: c.Namespace, withDaemons: c.DaemonNamespace}[file.scope]
	var documents bytes.Buffer
	var unencoded error
	add := func(object *unstructured.Unstructured) {
		if file.selects != nil && !file.selects(object) {
			return
		}
		document, err := yaml.Marshal(redact(object, file.fields))
		unencoded = errors.Join(unencoded, err)
		documents.WriteString("---\n")
		documents.Write(document)
	}
	for _, version := range file.versions {
		err := c.api.EachOfResource(ctx, version, namespace, add)
		if apierrors.IsNotFound(err) {
			continue
		}
		if file.scope == usedByWorkloads && namespace != "" {
			err = errors.Join(err, c.eachSharedNAD(ctx, add))
		}
		return documents.Bytes(), errors.Join(err, unencoded)
	}
	return nil, nil
}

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
