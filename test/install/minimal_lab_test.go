//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
)

const minimalValues = "-f chart/values-minimal.yaml "

// TestChartKnowsAllObservers compares the lists of observers in the chart with that of the daemon.
func TestChartKnowsAllObservers(t *testing.T) {
	t.Parallel()
	var schema struct {
		Definitions struct{ Observer struct{ Enum observer.Set } }
	}
	var minimal struct {
		Node struct{ DisabledObservers observer.Set }
	}
	for file, content := range map[string]any{"values.schema.json": &schema, "values-minimal.yaml": &minimal} {
		text, err := os.ReadFile("../../deploy/chart/" + file)
		must(t, err)
		must(t, yaml.Unmarshal(text, content))
	}
	if got := schema.Definitions.Observer.Enum; !slices.Equal(got, observer.All()) {
		t.Errorf("values.schema.json allows %v, want %v", got, observer.All())
	}
	if got := minimal.Node.DisabledObservers; !slices.Equal(got, observer.All()) {
		t.Errorf("values-minimal.yaml turns off %v, want %v", got, observer.All())
	}

	out, err := toolCommand(t, "helm", "template", "chart", "--set", "node.disabledObservers={trace,probes}").CombinedOutput()
	for _, name := range observer.All() {
		if err == nil || !strings.Contains(string(out), string(name)) {
			t.Errorf("an unknown observer gives %v, want an error that lists %s:\n%s", err, name, out)
		}
	}
}

// TestDisabledObserversAndRights checks that only the observer scheduling takes rights with it, and the same ones as
// rights.scheduling. The released values have neither value.
func TestDisabledObserversAndRights(t *testing.T) {
	t.Parallel()
	const node = "DaemonSet ovn-dhcp-ipam/ovn-dhcp-ipam-node"
	released := releasedValuesChart(t)
	for names, same := range map[string]string{"scheduling": "--set rights.scheduling=false", "drops,trace": ""} {
		got := render(t, released, "--set node.disabledObservers={"+names+"}")
		if flag := field(t, got[node], "..containers[0].args[-1]"); flag != "--disable-observers="+names {
			t.Errorf("%s: the node daemon's last flag is %s", names, flag)
		}
		want := render(t, "chart", same)
		delete(got, node)
		delete(want, node)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-%q +disabledObservers):\n%s", names, same, diff)
		}
	}
}

// TestMinimalRights lists all that the node daemon may do with the minimal values. A right that only an observer or an
// optional feature needs belongs in a role of its own.
func TestMinimalRights(t *testing.T) {
	t.Parallel()
	want := []string{
		"[configmaps] [get]",
		"[events] [list create]",
		"[namespaces] [get]",
		"[network-attachment-definitions] [get]",
		"[nodes/status] [patch]",
		"[nodes] [list watch]",
		"[pods/status] [patch]",
		"[pods] [get list watch]",
		"[subjectaccessreviews] [create]",
		"[tokenreviews] [create]",
	}
	rendered := render(t, "chart", minimalValues)
	var got []string
	for _, binding := range rendered {
		if field(t, binding, ".subjects[*].name") != "ovn-dhcp-ipam-node" {
			continue
		}
		var role rbacv1.ClusterRole
		must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(rendered["ClusterRole /"+field(t, binding, ".roleRef.name")].Object, &role))
		for _, rule := range role.Rules {
			got = append(got, fmt.Sprint(rule.Resources, rule.Verbs))
		}
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the node daemon's rights (-want +got):\n%s", diff)
	}
}

// TestMinimalValuesCombine checks that neither the minimal values nor those of a platform override the others.
func TestMinimalValuesCombine(t *testing.T) {
	t.Parallel()
	for _, platform := range []string{"k3s", "openshift", "ovn-kubernetes"} {
		other := "-f chart/values-" + platform + ".yaml "
		if diff := cmp.Diff(render(t, "chart", other+minimalValues), render(t, "chart", minimalValues+other)); diff != "" {
			t.Errorf("%s (-minimal last +minimal first):\n%s", platform, diff)
		}
	}
	if diff := cmp.Diff(render(t, "chart", "--set form=dhcp"), render(t, "chart", minimalValues+"--set form=dhcp")); diff != "" {
		t.Errorf("the form dhcp (-default +minimal):\n%s", diff)
	}
}

func TestMinimalComponentMatchesChart(t *testing.T) {
	t.Parallel()
	for _, form := range []string{"in-place", "beside-ovn-kubernetes", "interconnect"} {
		bin := t.TempDir()
		if out, err := makeKustomization(bin, "IMAGE=registry.test/ipam:v1", "OVERLAY="+form, "COMPONENTS=minimal"); err != nil {
			t.Fatalf("%s: %v\n%s", form, err, out)
		}
		got := objects(t, tool(t, "kubectl", "kustomize", filepath.Join(bin, "install")))
		delete(got, "Namespace /"+namespace) // Helm creates it itself.
		want := render(t, "chart", minimalValues+"--set image.repository=registry.test/ipam,image.tag=v1,form="+form)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-chart +kustomization):\n%s", form, diff)
		}
	}
}
