//go:build cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// TestDelegation has the nodes' unmodified CNI dhcp plugin get the pods' leases, as OKEP-6224 describes.
func TestDelegation(t *testing.T) {
	useCNI(t, "thin", "/srv/cni")
	logs(t)
	shell(t, "helm install ovn-dhcp-ipam deploy/chart --namespace ovn-dhcp-ipam --create-namespace "+
		"--set 'paths.cniBin=/srv/cni,node.args={--dhcp=external}' "+centralDatabases)
	waitForStoppedRollout(t, "dhcpPlugin.daemon=true")

	changeValues(t, "--set-json node.args=[] --set dhcpPlugin.enabled=true")
	shell(t, inDefault+"deploy/examples/network.yaml | kubectl create -f -; kubectl wait --for=condition=NetworkCreated --timeout 300s cudn/lan")
	all := workloads(t)
	held := shell(t, "for node in n1 n2; do node $node find /var/lib/ovn-dhcp-ipam/dhcp/leases -name '*.json'; done")
	if len(strings.Fields(held)) != len(all) {
		t.Errorf("for %d pods, the plugin's daemons hold these leases:\n%s", len(all), held)
	}
	unchanged(t, all)
	t.Run("default network", testDefaultNetwork)

	// The pods keep their leases through a restart of both daemons and the end of delegation. The cleanup of workloads
	// checks that the server gets all leases back.
	changeValues(t, "--set dhcpPlugin.enabled=false,dhcpPlugin.daemon=true,dhcpPlugin.args={--log-level=debug}")
	renewed(t, all)
	for _, pod := range all {
		shell(t, "phys ping -c 1 -w 60 "+pod.address)
	}
	t.Run("default network without delegation", testDefaultNetwork)
}

// changeValues upgrades the release with further flags of Helm, and waits for the rollout.
func changeValues(t *testing.T, flags string) {
	t.Helper()
	shell(t, `
		helm upgrade ovn-dhcp-ipam deploy/chart --namespace ovn-dhcp-ipam --reuse-values `+flags+`
		kubectl -n ovn-dhcp-ipam rollout status daemonset,deployment --timeout 300s`)
}

// waitForStoppedRollout waits until a node daemon logs a remedy. No node daemon may be ready meanwhile.
func waitForStoppedRollout(t *testing.T, remedy string) {
	t.Helper()
	eventually(t, func() string {
		log, err := try("kubectl -n ovn-dhcp-ipam logs daemonset/ovn-dhcp-ipam-node")
		ready := shell(t, "kubectl -n ovn-dhcp-ipam get daemonset/ovn-dhcp-ipam-node -o jsonpath={.status.numberReady}")
		if ready != "0" {
			t.Fatalf("%s node daemons are ready", ready)
		}
		if !strings.Contains(log, remedy) {
			return fmt.Sprintf("the log lacks %q: %v\n%s", remedy, err, log)
		}
		return ""
	})
}

// testDefaultNetwork runs a pod whose only network is lan. It must answer a host beyond its subnet.
func testDefaultNetwork(t *testing.T) {
	shell(t, "phys ip address add 198.51.100.1/32 dev lo")
	t.Cleanup(func() { shell(t, "phys ip address del 198.51.100.1/32 dev lo") })
	shell(t, "kubectl run transfer --image=busybox:1 --annotations=v1.multus-cni.io/default-network=default/lan")
	t.Cleanup(func() { shell(t, "kubectl delete pod transfer --now") })
	shell(t, `
		kubectl wait --for=condition=Ready --timeout 300s pod/transfer
		phys ping -c 1 -w 60 -I 198.51.100.1 $(kubectl get pod transfer -o jsonpath={.status.podIP})`)
}
