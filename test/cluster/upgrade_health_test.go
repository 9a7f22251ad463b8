// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build cluster

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// buildPlugin returns the path of this checkout's kubectl plugin.
func buildPlugin(t *testing.T) string {
	t.Helper()
	plugin := filepath.Join(t.TempDir(), "kubectl-ovn_dhcp")
	shell(t, "go build -ldflags '-s -w' -o "+plugin+" ./cmd/kubectl-ovn_dhcp")
	return plugin
}

// awaitHealthy runs the last step of the manual's upgrade, which must succeed.
func awaitHealthy(t *testing.T, plugin string) {
	t.Helper()
	shell(t, "control "+plugin+" health --wait --timeout 10m")
}

// checkNeverUnhealthy runs health again and again, from before an upgrade until the cluster is healthy after it.
func checkNeverUnhealthy(t *testing.T, plugin string, upgrade func()) {
	t.Helper()
	states := map[string]int{}
	ask := func() {
		out, _ := try("control " + plugin + " health -o json 2>/dev/null") // The exit status only repeats the state.
		var health struct{ State string }
		if err := json.Unmarshal([]byte(out), &health); err != nil {
			t.Errorf("health prints no JSON: %v\n%s", err, out)
		}
		states[health.State]++
		if health.State == "unhealthy" && states[health.State] <= 3 {
			t.Errorf("health says during an ordinary upgrade:\n%s", out)
		}
	}
	ask()
	ctx, stop := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	asking.Go(func() {
		for ctx.Err() == nil {
			ask()
		}
	})
	defer func() {
		stop()
		asking.Wait()
		t.Logf("the states of health during the upgrade: %v", states)
		if states["not-ready"] == 0 {
			t.Error("health has not noticed the rollout")
		}
	}()
	upgrade()
	awaitHealthy(t, plugin)
}

// TestUpgradeToBrokenImages gives each daemon an image that can't be pulled, and one that crashes. health must not let such an upgrade
// pass, although the old pods still do most of the work, and must let the rollback pass.
func TestUpgradeToBrokenImages(t *testing.T) {
	installed(t)
	all := workloads(t)
	plugin := buildPlugin(t)
	for _, daemon := range []struct{ workload, container string }{
		{"daemonset/ovn-dhcp-ipam-node", "node"},
		{"deployment/ovn-dhcp-ipam-controller", "controller"},
	} {
		setContainer := func(t *testing.T, fields string) {
			shell(t, fmt.Sprintf(`kubectl -n ovn-dhcp-ipam patch %s --patch '{"spec": {"template": {"spec": {"containers": [{"name": %q, %s}]}}}}'`,
				daemon.workload, daemon.container, fields))
		}
		image := shell(t, "kubectl -n ovn-dhcp-ipam get "+daemon.workload+" -o jsonpath='{.spec.template.spec.containers[0].image}'")
		for _, fault := range []struct{ name, fields, cause string }{
			{"is missing", `"image": "` + pushedImage + `-missing"`, "-missing"},
			{"crashes", `"image": "busybox:1", "command": ["sh", "-c", "sleep 3; echo panic: broken; exit 2"]`, "panic: broken"},
		} {
			t.Run(daemon.container+" "+fault.name, func(t *testing.T) {
				awaitHealthy(t, plugin)
				setContainer(t, fault.fields)
				defer setContainer(t, fmt.Sprintf(`"image": %q, "command": null`, image))
				eventually(t, func() string {
					out, err := try("control " + plugin + " health --wait --timeout 30s")
					if err == nil {
						t.Fatalf("health --wait lets the upgrade pass:\n%s", out)
					}
					if !strings.Contains(out, fault.cause) {
						return "health doesn't name the cause:\n" + out
					}
					t.Logf("%v:\n%s", err, out)
					return ""
				})
			})
		}
	}
	awaitHealthy(t, plugin)
	unchanged(t, all)
}
