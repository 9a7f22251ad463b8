// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// Chart is the Helm chart, rendered for one form.
type Chart struct {
	form     string
	manifest []byte
	// flags has the arguments of each container after its command, by that command.
	flags map[string][]string
}

// RenderChart has Helm render the chart in a folder, with some values files.
func RenderChart(ctx context.Context, folder, form string, valuesFiles ...string) (*Chart, error) {
	helm, err := kube.FindTool(ctx, "helm")
	if err != nil {
		return nil, err
	}
	args := []string{"template", "ovn-dhcp-ipam", folder, "--namespace", Namespace, "--set", "form=" + form}
	for _, file := range valuesFiles {
		args = append(args, "--values", file)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, helm, args...)
	cmd.Stderr = &stderr
	manifest, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, &stderr)
	}
	flags, err := readFlags(manifest)
	if err != nil {
		return nil, fmt.Errorf("parse the output of %s: %w", cmd, err)
	}
	return &Chart{form: form, manifest: manifest, flags: flags}, nil
}

func readFlags(manifest []byte) (map[string][]string, error) {
	flags := map[string][]string{}
	for document := range bytes.SplitSeq(manifest, []byte("\n---\n")) {
		var workload struct {
			Spec struct{ Template corev1.PodTemplateSpec }
		}
		if err := yaml.Unmarshal(document, &workload); err != nil {
			return nil, err
		}
		for _, c := range workload.Spec.Template.Spec.Containers {
			flags[c.Args[0]] = c.Args[1:]
		}
	}
	return flags, nil
}

// flagsOn returns the flags of a command, as the kubelet of a node expands them. A nil chart has none.
func (c *Chart) flagsOn(node, command string) (flags []string) {
	if c == nil {
		return nil
	}
	variables := strings.NewReplacer("$(NODE_NAME)", node, "$(NAMESPACE)", Namespace)
	for _, flag := range c.flags[command] {
		flags = append(flags, variables.Replace(flag))
	}
	return flags
}
