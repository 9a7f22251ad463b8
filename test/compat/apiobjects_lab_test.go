// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"golang.org/x/tools/txtar"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// An apiKind is a kind of object that a recording takes from the Kubernetes API, where it is in one namespace or in none.
type apiKind struct{ apiVersion, name, namespace string }

var (
	apiNodes    = apiKind{"v1", "Node", ""}
	apiSettings = apiKind{"v1", "ConfigMap", site.Namespace}
	apiNADs     = apiKind{"k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition", "default"}
	apiGrants   = apiKind{"ovn-dhcp-ipam.io/v1alpha1", "NetworkGrant", ""}
	apiPolicies = apiKind{"k8s.cni.cncf.io/v1beta1", policyKind, "default"}
	apiLeases   = apiKind{"coordination.k8s.io/v1", "Lease", site.Namespace}
	apiPods     = apiKind{"v1", "Pod", "default"}
)

// apiKinds lists the recorded kinds other than Pod. An object has the UIDs only of earlier kinds, and of pods.
var apiKinds = []apiKind{apiNodes, apiSettings, apiNADs, apiGrants, apiPolicies, apiLeases}

func (k apiKind) fileName() string { return "api/" + k.name }

func (s testSite) resource(kind apiKind) dynamic.ResourceInterface {
	return s.api.Dynamic.Resource(kube.ResourceOf(schema.FromAPIVersionAndKind(kind.apiVersion, kind.name))).Namespace(kind.namespace)
}

func (s testSite) list(kind apiKind) []*unstructured.Unstructured {
	list, err := s.resource(kind).List(s.t.Context(), metav1.ListOptions{})
	must(s.t, err)
	var objects []*unstructured.Unstructured
	for _, object := range list.Items {
		object.SetManagedFields(nil)
		objects = append(objects, &object)
	}
	return objects
}

func (s testSite) recordAPIObjects() []txtar.File {
	var files []txtar.File
	for _, kind := range append(slices.Clone(apiKinds), apiPods) {
		files = append(files, txtar.File{Name: kind.fileName(), Data: encodeAll(s.t, s.list(kind))})
	}
	return files
}

// restoreAPIObjects replaces what the site's own start has written by the recorded objects. Pods keep their UIDs and
// creation times. The other objects get new UIDs, which it puts into files.
func (s testSite) restoreAPIObjects(files recording) {
	must(s.t, s.api.SeedPods(s.t.Context(), decodeAll[*corev1.Pod](s.t, files[apiPods.fileName()])))
	for _, kind := range []apiKind{apiSettings, apiLeases} {
		must(s.t, s.resource(kind).DeleteCollection(s.t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
	}
	for _, kind := range apiKinds {
		for _, recorded := range decodeAll[*unstructured.Unstructured](s.t, files[kind.fileName()]) {
			uid := s.restoreObject(kind, recorded).GetUID()
			for name, data := range files {
				files[name] = bytes.ReplaceAll(data, []byte(recorded.GetUID()), []byte(uid))
			}
		}
	}
}

// restoreObject fails if the API server, with the current CRDs, would drop a field of the object.
func (s testSite) restoreObject(kind apiKind, recorded *unstructured.Unstructured) *unstructured.Unstructured {
	ctx := s.t.Context()
	if kind == apiNodes {
		return s.restoreNodeObject(recorded)
	}
	object := recorded.DeepCopy()
	object.SetResourceVersion("")
	created, err := s.resource(kind).Create(ctx, object, metav1.CreateOptions{FieldValidation: metav1.FieldValidationStrict})
	must(s.t, err)
	if status, ok := recorded.Object["status"]; ok {
		created.Object["status"] = status
		_, err = s.resource(kind).UpdateStatus(ctx, created, metav1.UpdateOptions{FieldValidation: metav1.FieldValidationStrict})
		must(s.t, err)
	}
	return created
}

// restoreNodeObject keeps the site's Node, because the daemons' tokens are bound to it.
func (s testSite) restoreNodeObject(recorded *unstructured.Unstructured) *unstructured.Unstructured {
	patch := encodeAll(s.t, []any{map[string]any{
		"metadata": map[string]any{"annotations": recorded.GetAnnotations(), "labels": recorded.GetLabels()},
		"status":   recorded.Object["status"],
	}})
	node, err := s.resource(apiNodes).Patch(s.t.Context(), recorded.GetName(), types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	must(s.t, err)
	return node
}

// apiFacts returns a line for each value in the objects of some kinds.
func (s testSite) apiFacts(kinds ...apiKind) []string {
	var facts []string
	for _, kind := range kinds {
		for _, object := range s.list(kind) {
			path := kind.name + " " + object.GetName() + " "
			facts = append(facts, jsonFacts(path, s.storedParts(object))...)
		}
	}
	return facts
}

// storedParts returns an object without what the API server chooses.
func (s testSite) storedParts(object *unstructured.Unstructured) map[string]any {
	metadata := map[string]any{"ownerReferences": string(bytes.TrimSpace(encodeAll(s.t, object.GetOwnerReferences())))}
	for key, value := range object.GetLabels() {
		metadata["labels."+key] = value
	}
	for key, text := range object.GetAnnotations() {
		metadata["annotations."+key] = decodeAnnotation(text)
	}
	parts := object.DeepCopy().Object
	parts["metadata"] = metadata
	if status, ok := parts["status"].(map[string]any); ok && status["conditions"] != nil {
		status["conditions"] = conditionFacts(s.t, object)
	}
	return parts
}

// decodeAnnotation returns the JSON value in an annotation, or else its text. A list becomes an object with the indexes as
// names, so that each element has facts of its own.
func decodeAnnotation(text string) any {
	var value any
	if json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	list, ok := value.([]any)
	if !ok {
		return value
	}
	elements := map[string]any{}
	for i, element := range list {
		elements[strconv.Itoa(i)] = element
	}
	return elements
}
