// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package examples

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// Kinds of examples that are not whole Kubernetes objects.
const (
	kindSelection   = "network selection"
	kindConfig      = "network configuration"
	kindMetadata    = "metadata"
	kindPodNetworks = "pod-networks annotation"
	kindValues      = "chart values"
	kindForeign     = "input of KubeVirt, NMState, Velero or Kea"
)

// checker passes each example to the programs and functions that would read it.
type checker struct {
	ctx        context.Context
	kubeconfig string
	checked    map[string]int // by kind
}

func newChecker(t *testing.T) *checker {
	t.Helper()
	tools := kube.ToolPath(t, "helm", "kubectl")
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	t.Setenv("KUBECACHEDIR", t.TempDir())
	plane := kube.New(t, kube.Options{})
	if err := plane.InstallCRDs(t.Context()); err != nil {
		t.Fatal(err)
	}
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	if err != nil {
		t.Fatal(err)
	}
	return &checker{ctx: t.Context(), kubeconfig: kubeconfig, checked: map[string]int{}}
}

func (c *checker) check(e example) error {
	switch e.format {
	case fragmentJSON:
		return decodeStrict([]byte(e.text), new(any))
	case fragmentYAML:
		return yaml.UnmarshalStrict([]byte(e.text), new(any))
	case formatJSON:
		return c.checkDocument([]byte(e.text))
	}
	reader := utilyaml.NewYAMLReader(bufio.NewReader(strings.NewReader(e.text)))
	for {
		document, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		data, err := yaml.YAMLToJSONStrict(document)
		if err != nil {
			return err
		}
		if err := c.checkDocument(data); err != nil {
			return err
		}
	}
}

// kindOf tells an example's kind from its keys. Anything unrecognized counts as chart values, so that Helm rejects it.
func kindOf(document any) string {
	fields, isObject := document.(map[string]any)
	switch {
	case !isObject:
		return kindSelection
	case fields["apiVersion"] == "kubevirt.io/v1", fields["apiVersion"] == "nmstate.io/v1", fields["resourceModifierRules"] != nil, fields["pools"] != nil:
		return kindForeign
	case fields["kind"] != nil:
		return fmt.Sprint(fields["kind"])
	case fields["cniVersion"] != nil:
		return kindConfig
	case fields["metadata"] != nil:
		return kindMetadata
	}
	for key := range fields {
		if strings.Contains(key, "/") {
			return kindPodNetworks
		}
	}
	return kindValues
}

func (c *checker) checkDocument(data []byte) error {
	var document any
	if err := decodeStrict(data, &document); err != nil {
		return err
	}
	if document == nil {
		return nil // only comments
	}
	kind := kindOf(document)
	c.checked[kind]++
	switch kind {
	case kindForeign:
		return readVMTemplate(data) // their schemas are not among our dependencies
	case kindSelection:
		return readSelection(string(data))
	case kindConfig:
		return readConfig("", string(data))
	case kindPodNetworks:
		return readPodNetworks(data)
	case kindValues:
		return errors.Join(readValues(data), c.run(data, "helm", "template", root+"deploy/chart", "--values=-"))
	case "Pod", kindMetadata:
		return readPod(data) // not for the API server: a pod for --objects needs no containers
	}
	object := &unstructured.Unstructured{Object: document.(map[string]any)}
	return errors.Join(readObject(object, data), c.dryRun(object))
}

// dryRun has the API server validate an object.
func (c *checker) dryRun(object *unstructured.Unstructured) error {
	object = object.DeepCopy()
	object.SetNamespace("") // the example's namespace doesn't exist
	data, err := object.MarshalJSON()
	if err != nil {
		return err
	}
	return c.run(data, "kubectl", "create", "--dry-run=server", "--validate=strict", "--filename=-")
}

func (c *checker) run(input []byte, tool string, args ...string) error {
	cmd := exec.CommandContext(c.ctx, tool, append(args, "--kubeconfig", c.kubeconfig)...)
	cmd.Stdin = bytes.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", tool, err, out)
	}
	return nil
}
