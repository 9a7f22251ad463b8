//go:build cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// The tag cluster is for "make cluster-test", which runs nothing beside these tests.
func init() { alone = true }

// renewed waits until the DHCP server has renewed the leases of all pods.
func renewed(t *testing.T, all []attached) {
	t.Helper()
	began := expiries(t)
	eventually(t, func() string {
		now := expiries(t)
		for _, p := range all {
			if now[p.mac] <= began[p.mac] {
				return fmt.Sprintf("the lease of %s is not renewed", p.name)
			}
		}
		return ""
	})
}

// TestHelm and TestManifest have the same happen to both forms of the installation.
func TestHelm(t *testing.T)     { upkeep(t, "chart", "n1") }
func TestManifest(t *testing.T) { upkeep(t, "manifest", "n2") }

// upkeep installs the last release in a form. Under running pods it upgrades that, and restarts, upgrades and reboots
// what else there is on one of the nodes. The pods must keep their addresses and reach each other. At the end nothing
// may be left of them, nor of the product in OVN's databases.
func upkeep(t *testing.T, form, node string) {
	logs(t)
	remove(t)
	t.Cleanup(func() { remove(t) })
	install, from := "test/cluster/install.sh "+form+" ", olderVersion(t, testenv.LastRelease)
	shell(t, install+from)
	all := workloads(t)
	newer := "node " + node + " ovs-vswitchd --version | grep 'Open vSwitch) 3.5'"
	during := func(name, script string) {
		t.Run(name, func(t *testing.T) {
			shell(t, script)
			unchanged(t, all)
		})
	}
	if from == "" {
		t.Run("upgraded", func(t *testing.T) {
			t.Skipf("NOT TESTED: the repository lacks revision %s to upgrade from; \"git fetch --unshallow\" gets it", testenv.LastRelease)
		})
	} else {
		during("upgraded", install)
		during("back to the last release", install+from)
		during("upgraded again", install)
	}
	during("daemons restarted", `
		kubectl -n ovn-dhcp-ipam rollout restart daemonset/ovn-dhcp-ipam-node deployment/ovn-dhcp-ipam-controller
		kubectl -n ovn-dhcp-ipam rollout status daemonset/ovn-dhcp-ipam-node --timeout 300s
		kubectl -n ovn-dhcp-ipam rollout status deployment/ovn-dhcp-ipam-controller --timeout 300s`)
	during("Open vSwitch restarted", "for service in ovs-vswitchd ovsdb-server ovn-controller; do machine restart "+node+" $service; done")
	during("Open vSwitch upgraded", "machine upgrade "+node+" $(test/ovn25.sh); "+newer)
	during("kubelet and containerd restarted", "for service in containerd kubelet; do machine restart "+node+" $service; done")
	t.Run("leases renewed", func(t *testing.T) { renewed(t, all) })
	during("node rebooted", "machine reboot "+node+"; kubectl wait --for=condition=Ready --timeout 300s node/"+node+"; "+newer)
	t.Run("pod moved", move)
	t.Run("30 pods and back", thirtyPods)
}

// move moves a pod of a StatefulSet to the other node. It has to keep its MAC address and IP address.
func move(t *testing.T) {
	before := pods(t, "statefulset.kubernetes.io/pod-name=db-0")
	if len(before) != 1 {
		t.Fatalf("db-0: %+v", before)
	}
	shell(t, fmt.Sprintf("kubectl cordon %s; kubectl delete pod db-0 --wait", before[0].node))
	t.Cleanup(func() { shell(t, "kubectl uncordon "+before[0].node) })
	shell(t, "kubectl rollout status statefulset/db --timeout 300s")
	after := pods(t, "statefulset.kubernetes.io/pod-name=db-0")
	if len(after) != 1 || after[0].node == before[0].node || after[0].address != before[0].address || after[0].mac != before[0].mac {
		t.Fatalf("db-0 was %+v and is %+v", before, after)
	}
	reach(t, pods(t, "network=lan"))
}

// thirtyPods has a Deployment grow to 30 pods, and shrink again. Each pod has to get an address of its own, and to give
// it back.
func thirtyPods(t *testing.T) {
	before, began := len(leases(t)), time.Now()
	shell(t, "kubectl scale deployment/shop --replicas 30; kubectl rollout status deployment/shop --timeout 600s")
	t.Logf("30 pods in %v", time.Since(began).Round(time.Second))
	seen := map[string]bool{}
	for _, p := range pods(t, "app=shop") {
		seen[p.address] = true
	}
	if len(seen) != 30 {
		t.Errorf("30 pods have %d addresses", len(seen))
	}
	shell(t, "kubectl scale deployment/shop --replicas 2")
	eventually(t, func() string {
		if now := len(leases(t)); now != before {
			return fmt.Sprintf("%d addresses were leased before, and %d are afterwards", before, now)
		}
		return ""
	})
}
