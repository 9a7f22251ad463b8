//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestHelmPage renders the manual's "helm install" with each of the page's values files.
func TestHelmPage(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("../../docs/installation/kubernetes.md")
	must(t, err)
	page := string(data)
	command := regexp.MustCompile(`(?m)^helm install (.*)`).FindStringSubmatch(page)
	files := regexp.MustCompile("```yaml\n(form: [^`]*)```").FindAllStringSubmatch(page, -1)
	if command == nil || len(files) == 0 {
		t.Fatal("the page lacks the command or the values files")
	}
	for _, values := range files {
		file := filepath.Join(t.TempDir(), "values.yaml")
		must(t, os.WriteFile(file, []byte(values[1]), 0o600))
		args := strings.NewReplacer("deploy/chart", "chart", "my-values.yaml", file).Replace(command[1])
		templates := podTemplates(t, objects(t, tool(t, "helm", strings.Fields("template "+args)...)))
		if len(templates) < 2 {
			t.Errorf("these values install only %d daemons:\n%s", len(templates), values[1])
		}
		for name, template := range templates {
			if !strings.Contains(page, "| `"+name+"` |") {
				t.Errorf("the page doesn't say that the chart installs %s", name)
			}
			image := template.Spec.Containers[0].Image
			if !strings.HasPrefix(image, "registry.example.com/") || len(template.Spec.ImagePullSecrets) == 0 {
				t.Errorf("%s has the image %s and the pull secrets %v", name, image, template.Spec.ImagePullSecrets)
			}
		}
	}
}
