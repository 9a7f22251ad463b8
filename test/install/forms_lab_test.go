//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// TestForms checks that each overlay, with its handwritten patches and lists of files, has the same objects as the chart's form
// of that name. The chart also has deploy/monitoring, and install.yaml also has the overlay's namespace.
func TestForms(t *testing.T) {
	t.Parallel()
	generated, err := os.ReadFile("../../deploy/install.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(objects(t, tool(t, "kubectl", "kustomize", "overlays/in-place")), objects(t, generated)); diff != "" {
		t.Errorf("install.yaml differs from overlays/in-place (-overlay +install.yaml), \"make manifests\" writes it:\n%s", diff)
	}
	overlays, err := os.ReadDir("../../deploy/overlays")
	if err != nil {
		t.Fatal(err)
	}
	for _, overlay := range overlays {
		name := overlay.Name()
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want := objects(t, tool(t, "kubectl", "kustomize", "overlays/"+name))
			maps.Copy(want, objects(t, tool(t, "kubectl", "kustomize", "monitoring")))
			install := []string{"template", "ovn-dhcp-ipam", "chart", "--set", "form=" + name, "--set", "monitoring=true", "--include-crds"}
			got := objects(t, tool(t, "helm", append(install, "--namespace", namespace)...))
			for key, object := range want {
				if object.GetKind() == "Namespace" { // which Helm makes itself
					delete(want, key)
				}
			}
			if len(want) == 0 {
				t.Fatal("the overlay has no objects")
			}
			for key, object := range want {
				// No overlay may have objects that could be another product's.
				if !strings.HasPrefix(object.GetName(), "ovn-dhcp-ipam") {
					t.Errorf("the overlay has %s", key)
				}
				checkTerminationMessages(t, key, object)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("the chart differs from the overlay (-overlay +chart), run \"make manifests\" or change the overlay's kustomization.yaml:\n%s", diff)
			}
			elsewhere := string(tool(t, "helm", append(install, "--namespace", "elsewhere", "--set", "node.args={--log-level=debug}")...))
			if regexp.MustCompile(`namespace: "?`+namespace).MatchString(elsewhere) || strings.Contains(elsewhere, "serviceaccount:"+namespace) {
				t.Errorf("the chart names the namespace %s, and is installed in another one:\n%s", namespace, elsewhere)
			}
			if !strings.Contains(elsewhere, "- --log-level=debug\n") {
				t.Errorf("the chart leaves out node.args:\n%s", elsewhere)
			}
		})
	}
}

// checkTerminationMessages checks that the kubelet puts the end of a failed container's log into its status, which health quotes.
func checkTerminationMessages(t *testing.T, key string, object *unstructured.Unstructured) {
	t.Helper()
	for _, field := range []string{"initContainers", "containers"} {
		containers, _, _ := unstructured.NestedSlice(object.Object, "spec", "template", "spec", field)
		for _, item := range containers {
			if container := item.(map[string]any); container["terminationMessagePolicy"] != "FallbackToLogsOnError" {
				t.Errorf("container %s of %s lacks terminationMessagePolicy: FallbackToLogsOnError", container["name"], key)
			}
		}
	}
}

// objects returns the objects of a manifest by kind, namespace and name.
func objects(t *testing.T, manifest []byte) map[string]*unstructured.Unstructured {
	t.Helper()
	found := map[string]*unstructured.Unstructured{}
	for decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(manifest), 4096); ; {
		u := &unstructured.Unstructured{}
		err := decoder.Decode(&u.Object)
		if errors.Is(err, io.EOF) {
			return found
		}
		if err != nil {
			t.Fatal(err)
		}
		if len(u.Object) > 0 {
			found[u.GetKind()+" "+u.GetNamespace()+"/"+u.GetName()] = u
		}
	}
}
