// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package preflight

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// TestOldNetworkStatusDefault has Helm install a chart with the default of v0.10.0, and upgrade to the present one.
func TestOldNetworkStatusDefault(t *testing.T) {
	plane := kube.New(t, kube.Options{})
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	c := hardenedCluster{t, plane, kube.ToolPath(t, "helm", "kubectl"), Options{Namespace: "ipam", Kubeconfig: kubeconfig}}
	older := t.TempDir()
	must(t, os.CopyFS(older, os.DirFS("../../../../deploy/chart")))
	values, err := os.ReadFile(filepath.Join(older, "values.yaml"))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(older, "values.yaml"), append(values, "\nupdateNetworkStatus: false\n"...), 0o644))

	const advice = "--set updateNetworkStatus=true"
	for _, step := range []struct {
		arguments string
		advises   bool
	}{
		{older + " --install --create-namespace --set form=in-place,databases.northbound=tcp:192.0.2.1:6641", true},
		{"deploy/chart --reuse-values", true},
		{"deploy/chart --reuse-values " + advice, false},
		{"deploy/chart --reuse-values --set updateNetworkStatus=false", false},
	} {
		c.shell("helm upgrade --namespace ipam other-name " + step.arguments)
		text := c.await().Text()
		if strings.Contains(text, advice) != step.advises || strings.Contains(text, "updateNetworkStatus") != step.advises {
			t.Errorf("after %s, want the advice: %v\n%s", step.arguments, step.advises, text)
		}
	}

	// A user who can't read Helm's records isn't told why the value is false.
	c.shell("kubectl create clusterrole reader --verb=list --resource=daemonsets && kubectl create clusterrolebinding reader --clusterrole reader --user reader")
	reader, err := plane.Config("reader")
	must(t, err)
	if text := c.awaitAs(reader, "unless you have chosen that", "secrets is forbidden").Text(); strings.Contains(text, advice) {
		t.Errorf("the report claims to know the cause:\n%s", text)
	}
}
