// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package v1

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/dynamic"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

// verdict says what OVN-Kubernetes' CRD does with an object. It refuses the object because of these fields, or
// accepts it if there are none.
type verdict struct {
	object *unstructured.Unstructured
	fields []string
	// before is the existing object that is updated to this one, or nil.
	before *unstructured.Unstructured
}

// TestVerdicts checks that our CRDs accept and refuse the same objects as those of OVN-Kubernetes. The objects are in
// testdata/verdicts.tsv.
func TestVerdicts(t *testing.T) {
	server := kube.New(t, kube.Options{})
	if err := server.InstallCRDs(t.Context()); err != nil {
		t.Fatal(err)
	}
	verdicts := readVerdicts(t)
	if len(verdicts) != 189 {
		t.Errorf("there are %d objects", len(verdicts))
	}
	for name, v := range verdicts {
		t.Run(name, func(t *testing.T) {
			got, err := v.send(t.Context(), server.Dynamic)
			if len(v.fields) == 0 {
				if err != nil {
					t.Fatalf("refused: %v", err)
				}
				if d := cmp.Diff(withoutNulls(v.object.Object["spec"]), got.Object["spec"]); d != "" {
					t.Errorf("what came back (-sent +got):\n%s", d)
				}
				return
			}
			if err == nil {
				t.Fatalf("accepted, must be refused for %v", v.fields)
			}
			for _, field := range v.fields {
				if !names(err, field) {
					t.Errorf("the refusal doesn't name %s: %v", field, err)
				}
			}
		})
	}
}

// TestMACSecurity checks the rules of OVN-Kubernetes' OKEP-3926. It has no recorded verdicts.
func TestMACSecurity(t *testing.T) {
	server := kube.New(t, kube.Options{})
	if err := server.InstallCRDs(t.Context()); err != nil {
		t.Fatal(err)
	}
	const localnet = `"topology": "Localnet", "localnet": {"role": "Secondary", "physicalNetworkName": "physnet", `
	const layer2 = `"topology": "Layer2", "layer2": {"subnets": ["192.0.2.0/24"], `
	for network, refusal := range map[string]string{
		localnet + `"ipam": {"mode": "DHCP"}, "macSecurity": {"mode": "Enabled"}}`:      "",
		localnet + `"ipam": {"mode": "Disabled"}, "macSecurity": {"mode": "Disabled"}}`: "",
		localnet + `"ipam": {"mode": "DHCP"}, "macSecurity": {"mode": "Disabled"}}`:     "macSecurity.mode Disabled needs ipam.mode Disabled",
		localnet + `"ipam": {"mode": "DHCP"}, "macSecurity": {"mode": "Off"}}`:          `macSecurity.mode: Unsupported value: "Off"`,
		layer2 + `"role": "Secondary", "macSecurity": {"mode": "Enabled"}}`:             "",
		layer2 + `"role": "Secondary", "macSecurity": {"mode": "Disabled"}}`:            "macSecurity.mode Disabled needs ipam.mode Disabled",
		layer2 + `"role": "Primary", "macSecurity": {"mode": "Enabled"}}`:               "macSecurity is for role Secondary only",
	} {
		checkNetworkSpec(t, server, network, refusal)
	}
}

// checkNetworkSpec checks that the API server refuses a ClusterUserDefinedNetwork with these fields of spec.network, with an
// error that contains refusal. If that is empty, the server must accept it.
func checkNetworkSpec(t *testing.T, server *kube.ControlPlane, network, refusal string) {
	t.Helper()
	object := &unstructured.Unstructured{}
	err := object.UnmarshalJSON([]byte(`{"apiVersion": "k8s.ovn.org/v1", "kind": "ClusterUserDefinedNetwork", "metadata": {"name": "lan"},
		"spec": {"namespaceSelector": {}, "network": {` + network + `}}}`))
	if err != nil {
		t.Fatal(err)
	}
	_, err = verdict{object: object}.send(t.Context(), server.Dynamic)
	if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
		t.Errorf("%s: got %v, want %q", network, err, refusal)
	}
}

// send creates an object, or updates it if it has a before. Only before is stored; the rest is a dry run.
func (v verdict) send(ctx context.Context, client dynamic.Interface) (*unstructured.Unstructured, error) {
	gvk := v.object.GroupVersionKind()
	resource := map[string]string{"ClusterUserDefinedNetwork": "clusteruserdefinednetworks", "UserDefinedNetwork": "userdefinednetworks", "NetworkQoS": "networkqoses"}
	objects := client.Resource(gvk.GroupVersion().WithResource(resource[gvk.Kind])).Namespace(v.object.GetNamespace())
	dryRun := []string{metav1.DryRunAll}
	if v.before == nil {
		return objects.Create(ctx, v.object, metav1.CreateOptions{FieldValidation: metav1.FieldValidationStrict, DryRun: dryRun})
	}
	before, err := objects.Create(ctx, v.before, metav1.CreateOptions{FieldValidation: metav1.FieldValidationStrict})
	if err != nil {
		return nil, err
	}
	v.object.SetResourceVersion(before.GetResourceVersion())
	return objects.Update(ctx, v.object, metav1.UpdateOptions{FieldValidation: metav1.FieldValidationStrict, DryRun: dryRun})
}

// names reports whether a refusal names a field.
func names(err error, field string) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return false
	}
	details := status.Status().Details
	return details != nil && slices.ContainsFunc(details.Causes, func(c metav1.StatusCause) bool {
		return c.Field == field && !strings.Contains(c.Message, "evaluating rule") // then the rule itself has failed
	}) || strings.Contains(err.Error(), `unknown field "`+field+`"`)
}

// readVerdicts returns the objects by name. Each line of the file has a name, a kind, the refused fields and a spec.
// An object whose name ends with .1-before is updated to the one with .2-after.
func readVerdicts(t *testing.T) map[string]verdict {
	t.Helper()
	data, err := os.ReadFile("testdata/verdicts.tsv")
	if err != nil {
		t.Fatal(err)
	}
	verdicts := map[string]verdict{}
	for _, line := range strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")[1:] {
		columns := strings.Split(line, "\t")
		name, kind := columns[0], columns[1]
		u := &unstructured.Unstructured{Object: map[string]any{}}
		u.SetGroupVersionKind(GroupVersion().WithKind(kind))
		if kind == "NetworkQoS" {
			u.SetGroupVersionKind(schema.GroupVersionKind{Group: GroupVersion().Group, Version: "v1alpha1", Kind: kind})
		}
		if kind != "ClusterUserDefinedNetwork" {
			u.SetNamespace("default")
		}
		u.SetName(name)
		if columns[3] != "" {
			var spec any
			if err := json.Unmarshal([]byte(columns[3]), &spec); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			u.Object["spec"] = spec
		}
		v := verdict{object: u, fields: strings.Fields(columns[2])}
		if change, ok := strings.CutSuffix(name, ".2-after"); ok {
			v.before = verdicts[change+".1-before"].object.DeepCopy()
			v.before.SetName(name)
		}
		verdicts[name] = v
	}
	return verdicts
}

// withoutNulls returns a JSON value without the fields that are null.
func withoutNulls(value any) any {
	object, ok := value.(map[string]any)
	if !ok {
		return value
	}
	out := map[string]any{}
	for name, v := range object {
		if v != nil {
			out[name] = withoutNulls(v)
		}
	}
	return out
}
