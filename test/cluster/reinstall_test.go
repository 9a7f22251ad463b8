// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build cluster

package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// TestReinstallAndMoveToHelm replaces an installation beside OVN-Kubernetes with one in its place, whose plugin must not call the
// socket that the first has left. Under traffic it then deletes the plugin, and moves the installation to Helm.
func TestReinstallAndMoveToHelm(t *testing.T) {
	network := besideOVNKubernetes(t)
	t.Run("first installation", func(t *testing.T) { overlay(t, "beside-ovn-kubernetes", network) })
	shell(t, "for node in n1 n2; do node $node ls /run/ovn-dhcp/cni-server.sock.ovn-dhcp-ipam; done")

	t.Cleanup(func() { remove(t) })
	logs(t)
	shell(t, "NETWORK=- test/cluster/install.sh manifest <<'END'\n"+network+"\nEND")
	all := workloads(t)
	var pings []*outsidePing
	for _, p := range all {
		pings = append(pings, startOutsidePing(t, p))
	}
	t.Run("plugin deleted", func(t *testing.T) {
		shell(t, "for node in n1 n2; do node $node rm /opt/cni/bin/ovn-dhcp /opt/cni/bin/ovn-k8s-cni-overlay; done")
		checkNewPodWorks(t, "lan")
	})
	t.Run("moved to Helm", moveToHelm)
	time.Sleep(pingsInFlight * pingInterval) // so that every request up to here counts
	for _, ping := range pings {
		ping.checkNoLoss(t)
	}
	unchanged(t, all)
}

// moveToHelm runs the manual's commands. Not even the daemons' pods may restart.
func moveToHelm(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Move from the manifests to Helm\n")
	script := strings.Join(regexp.MustCompile(`(?m)^ +helm .*`).FindAllString(section, -1), "\n")
	values := filepath.Join(t.TempDir(), "my-values.yaml")
	shell(t, "echo 'form: in-place' >"+values)

	const objects = `kubectl get pods,leases,crds,net-attach-def -A -o jsonpath='{range .items[*]}{.kind} {.metadata.name} {.metadata.uid}{"\n"}{end}'`
	before := shell(t, objects)
	shell(t, strings.ReplaceAll(script, "my-values.yaml", values)+"\nhelm status ovn-dhcp-ipam --namespace ovn-dhcp-ipam"+awaitRollout)
	after := shell(t, objects)
	for line := range strings.SplitSeq(before, "\n") {
		if !strings.Contains(after, line) {
			t.Errorf("the move has deleted %s", line)
		}
	}
	shell(t, helmUpgrade+"deploy/chart --reuse-values --set 'node.args={--log-level=debug}'"+awaitRollout)
	checkNewPodWorks(t, "lan")
}
