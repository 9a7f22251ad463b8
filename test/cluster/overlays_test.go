//go:build cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// overlay replaces the installation with one of deploy/overlays until the test ends, and makes
// the network lan from a manifest.
func overlay(t *testing.T, name, network string) {
	t.Helper()
	logs(t)
	remove(t)
	t.Cleanup(func() { shell(t, releaseNamespace+"kubectl delete --wait -k deploy/overlays/"+name) })
	shell(t, "test/cluster/install.sh "+name)
	shell(t, "kubectl apply -f - <<'END'\n"+network+"\nEND")
	t.Cleanup(func() {
		shell(t, "kubectl delete net-attach-def lan")
		eventually(t, func() string { return northbound(t) })
	})
}

// besideOVNKubernetes returns the manifest of a network that OVN-Kubernetes leaves alone.
func besideOVNKubernetes(t *testing.T) string {
	t.Helper()
	return shell(t, inDefault+"deploy/examples/network-beside-ovn-kubernetes.yaml")
}

// TestBesideOVNKubernetes has pods come and go on nodes with files of OVN-Kubernetes, whose
// rows are in the same northbound database. These files and rows must not change.
func TestBesideOVNKubernetes(t *testing.T) {
	remove(t)
	shell(t, `
		rows() { # NETWORK SWITCH EXTERNAL_IDS
			ovn-nbctl ls-add $2 -- set Logical_Switch $2 $3 -- lsp-add $2 $1_shop_web -- lsp-set-addresses $1_shop_web "0a:58:0a:f4:00:05 10.244.0.5" \
				-- set Logical_Switch_Port $1_shop_web external_ids:pod=true $3 \
				-- --id=@a create ACL direction=to-lport priority=1001 action=allow-related match='"ip4.src == 10.244.0.1"' \
					external_ids:k8s.ovn.org/owner-controller=$1-network-controller external_ids:k8s.ovn.org/owner-type=NetpolNode \
				-- --id=@g create Port_Group name=pg_$1 acls=@a external_ids:k8s.ovn.org/owner-controller=$1-network-controller
			ovn-nbctl create Address_Set name=as_$1 addresses=10.244.0.5 external_ids:k8s.ovn.org/owner-controller=$1-network-controller
		}
		rows default n1 external_ids:namespace=shop
		rows cameras cameras_ovn_localnet_switch "external_ids:k8s.ovn.org/network=cameras external_ids:k8s.ovn.org/role=secondary"
		ovn-nbctl lsp-add cameras_ovn_localnet_switch cameras_ovn_localnet_port -- lsp-set-type cameras_ovn_localnet_port localnet \
			-- lsp-set-addresses cameras_ovn_localnet_port unknown -- lsp-set-options cameras_ovn_localnet_port network_name=physnet
		for node in n1 n2; do
			node $node sh -c 'mkdir -p /run/ovn-kubernetes/cni; echo theirs | tee /run/ovn-kubernetes/cni/ovn-cni-server.sock >/opt/cni/bin/ovn-k8s-cni-overlay'
		done`)
	t.Cleanup(func() {
		shell(t, `
			ovn-nbctl ls-del n1 -- ls-del cameras_ovn_localnet_switch -- pg-del pg_default -- pg-del pg_cameras \
				-- destroy Address_Set as_default -- destroy Address_Set as_cameras
			for node in n1 n2; do node $node rm /run/ovn-kubernetes/cni/ovn-cni-server.sock /opt/cni/bin/ovn-k8s-cni-overlay; done`)
	})
	theirs := func() string {
		return shell(t, `
			for table in Logical_Switch Logical_Switch_Port ACL Port_Group Address_Set Logical_Router QoS; do
				for row in $(ovn-nbctl --format=csv --no-headings --columns=_uuid,external_ids list $table | sed '/ovn-dhcp-ipam.owner/d; s/,.*//' | sort); do
					ovn-nbctl --format=csv --no-headings list $table $row | sed 's/,\(true\|false\|\[\]\)$//' # whether a port is up
				done
			done
			for node in n1 n2; do node $node cat /run/ovn-kubernetes/cni/ovn-cni-server.sock /opt/cni/bin/ovn-k8s-cni-overlay; done`)
	}
	before := theirs()
	overlay(t, "beside-ovn-kubernetes", besideOVNKubernetes(t))
	all := workloads(t)
	reach(t, all)
	if now := theirs(); now != before {
		t.Errorf("OVN-Kubernetes had\n%s\nand has\n%s", before, now)
	}
	// OVN-Kubernetes takes rows with these keys for its own, and removes those that it doesn't know.
	ours := shell(t, `for table in Logical_Switch Logical_Router; do ovn-nbctl --format=csv --columns=external_ids list $table | grep ovn-dhcp-ipam/owner || true; done`)
	if strings.Contains(ours, "k8s.ovn.org/network") || strings.Contains(ours, "k8s.ovn.org/role") {
		t.Errorf("OVN-Kubernetes would remove %s", ours)
	}
}

// useZones makes each node a zone with its own OVN databases, until the test ends. As after OVN-Kubernetes
// v1.3, no annotation names the zone.
func useZones(t *testing.T) {
	t.Helper()
	central := shell(t, "node n1 ovs-vsctl get Open_vSwitch . external_ids:ovn-remote")
	shell(t, "for node in n1 n2; do machine zone $node; done")
	t.Cleanup(func() {
		shell(t, "for node in n1 n2; do node $node ovs-vsctl set Open_vSwitch . external_ids:ovn-remote="+central+"; done")
	})
}

// TestInterconnect checks that a zone has only its own pods' ports.
func TestInterconnect(t *testing.T) {
	remove(t)
	useZones(t)
	overlay(t, "interconnect", besideOVNKubernetes(t))
	all := workloads(t)
	reach(t, all)
	for _, node := range []string{"n1", "n2"} {
		ports := shell(t, "node "+node+` ovn-nbctl --db=unix:/run/openvswitch/ovnnb_db.sock --bare --columns=name find Logical_Switch_Port type='""'`)
		for _, pod := range all {
			if has := strings.Contains(ports, "default.lan_default_"+pod.name); has != (pod.node == node) {
				t.Errorf("zone %s has a port of %s, which is on %s: %v", node, pod.name, pod.node, has)
			}
		}
	}
	shell(t, "kubectl -n ovn-dhcp-ipam rollout restart daemonset/ovn-dhcp-ipam-controller; kubectl -n ovn-dhcp-ipam rollout status daemonset/ovn-dhcp-ipam-controller --timeout 300s")
	unchanged(t, all)
}

// TestDHCPAlone checks that the unmodified CNI plugins macvlan and dhcp get their leases from the daemon.
func TestDHCPAlone(t *testing.T) {
	overlay(t, "dhcp", `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: lan}
spec: {config: '{"cniVersion": "1.0.0", "name": "lan", "type": "macvlan", "master": "br-ex", "ipam": {"type": "dhcp"}}'}`)
	all := workloads(t)
	reach(t, all)
	shell(t, "kubectl -n ovn-dhcp-ipam rollout restart daemonset/ovn-dhcp-ipam-dhcp; kubectl -n ovn-dhcp-ipam rollout status daemonset/ovn-dhcp-ipam-dhcp --timeout 300s")
	renewed(t, all)
	if now := pods(t, "network=lan"); fmt.Sprint(now) != fmt.Sprint(all) {
		t.Errorf("pods were %+v and are %+v", all, now)
	}
}
