// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/preflight"
)

func TestPreflightRefusesBadFlags(t *testing.T) {
	for name, values := range map[string][]string{
		"--image":       {"foo:v1", "team/foo:v1", "localhost/A:v1", "r.example:5000/a", "https://r.example/a:v1"},
		"--nb":          {"192.0.2.1:6641", "tcp:192.0.2.1"},
		"--sb":          {"unix:sb.sock"},
		"--namespace":   {"a.b"},
		"--pull-secret": {"A"},
		"--label":       {"team", "team=a b", "a b=c", "app.kubernetes.io/name=mine"},
		"--annotation":  {"=a"},
		"-o":            {"yaml"},
	} {
		for _, value := range values {
			err := runPreflight(t.Context(), []string{name, value, "--kubeconfig", t.TempDir() + "/none"})
			if err == nil || !strings.Contains(err.Error(), "flag "+name) || !strings.Contains(err.Error(), value) {
				t.Errorf("%s %s: %v, want an error with flag and value", name, value, err)
			}
		}
	}
	for _, image := range []string{"localhost/a:1", "registry:5000/a/b:v1.0", "[::1]:5000/a:V1", "r.example/a:v1@sha256:" + strings.Repeat("0", 64)} {
		if err := checkPreflightOptions(preflight.Options{Namespace: "n", Image: image}); err != nil {
			t.Error(err)
		}
	}
}
