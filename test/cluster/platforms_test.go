//go:build cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import "testing"

// installChart installs the chart with further flags of Helm, and a network of deploy/examples.
func installChart(t *testing.T, flags, network string) {
	t.Helper()
	logs(t)
	shell(t, `
		helm install ovn-dhcp-ipam deploy/chart --namespace ovn-dhcp-ipam --create-namespace `+flags+`
		kubectl -n ovn-dhcp-ipam rollout status daemonset,deployment --timeout 300s
		`+inDefault+"deploy/examples/"+network+" | kubectl create -f -")
}

const centralDatabases = "--set databases.northbound=$OVN_NB_DB,databases.southbound=$OVN_SB_DB"

// TestValuesFiles installs each values file on nodes that have the platform's directories. The platform itself doesn't run.
func TestValuesFiles(t *testing.T) {
	t.Run("k3s", func(t *testing.T) {
		useCNI(t, "thin", "/var/lib/rancher/k3s/data/cni")
		installChart(t, "-f deploy/chart/values-k3s.yaml "+centralDatabases, "network.yaml")
		unchanged(t, workloads(t))
	})
	t.Run("ovn-kubernetes", func(t *testing.T) {
		useCNI(t, "thin", "/opt/cni/bin")
		useZones(t)
		installChart(t, "-f deploy/chart/values-ovn-kubernetes.yaml", "network-beside-ovn-kubernetes.yaml")
		unchanged(t, workloads(t))
	})
	t.Run("openshift", func(t *testing.T) {
		useCNI(t, "thick", "/var/lib/cni/bin")
		useZones(t)
		shell(t, `for node in n1 n2; do node $node sh -ec 'cd /run; mkdir ovn-ic; ln openvswitch/ovn?b_db.sock ovn-ic; chown 800:801 openvswitch/db.sock'; done`)
		t.Cleanup(func() {
			remove(t) // while the controllers still have the directory of their sockets
			shell(t, `for node in n1 n2; do node $node sh -ec 'rm -r /run/ovn-ic; chown 0:0 /run/openvswitch/db.sock'; done`)
		})
		installChart(t, "-f deploy/chart/values-openshift.yaml", "network-beside-ovn-kubernetes.yaml")
		unchanged(t, workloads(t))
	})
}

// TestThickMultus covers what differs from thin Multus: the plugin runs within the limits of Multus' pod, and
// gets no DEL while that pod is down.
func TestThickMultus(t *testing.T) {
	useCNI(t, "thick", "/srv/cni")
	installChart(t, "--set paths.cniBin=/srv/cni "+centralDatabases, "network.yaml")
	unchanged(t, workloads(t))
	thirtyPods(t)
	t.Logf("Multus after 30 pods:\n%s", shell(t, "kubectl -n kube-system get pods -l app=multus"))
	shell(t, `
		kubectl -n kube-system delete daemonset multus --cascade=foreground
		kubectl scale deployment/shop statefulset/db --replicas 0`)
	nothingLeft(t)
}
