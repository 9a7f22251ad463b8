// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
)

func TestStatusNamesInvalidFiles(t *testing.T) {
	for name, want := range map[string]string{
		"policy-kind-case":        `file c.yaml: line 1: ignoring object "closed": unknown kind "MultinetworkPolicy"`,
		"policies-without-marker": `file c.yaml: line 13: duplicate key "metadata"`,
	} {
		if out := statusOfDirectory(t, "../../../source/directory/testdata/"+name); !strings.Contains(out, want) {
			t.Errorf("%s: output = %q, want %q", name, out, want)
		}
	}
}

// A failed ADD leaves no entry, and without Kubernetes no kubelet reports it.
func TestStatusNamesPodWithoutADD(t *testing.T) {
	const objects = `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {namespace: default, name: lan}
spec: {config: '{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"default/lan","topology":"localnet","ipam":{"type":"dhcp"}}'}
---
apiVersion: v1
kind: Pod
metadata: {namespace: default, name: web, uid: web, annotations: {k8s.v1.cni.cncf.io/networks: lan}}
spec: {nodeName: node1}
`
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "objects.yaml"), []byte(objects), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := statusOfDirectory(t, dir); !strings.Contains(out, "NotAttached") {
		t.Errorf("output = %q, want the problem NotAttached", out)
	}
}

func statusOfDirectory(t *testing.T, dir string) string {
	t.Helper()
	from, err := openDirectory(dir)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	printer, err := status.NewPrinter(&out, "", false, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	if err := listAttachments(t.Context(), from, statusOptions{}, printer); err != nil {
		t.Fatal(err)
	}
	return out.String()
}
