//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
)

// inDefault begins a command that prints an example with the namespace default, in which the tests work.
const inDefault = "sed s/" + manual.Namespace + "/default/ "

// installed installs the product and the network, unless an earlier test has.
func installed(t *testing.T) {
	t.Helper()
	logs(t)
	shell(t, "test/cluster/install.sh manifest")
}

// remove removes the network lan and an installation from the manifest or the chart, as docs/operations/maintenance.md says.
func remove(t *testing.T) {
	t.Helper()
	removal := releaseNamespace + "kubectl delete -f deploy/install.yaml"
	if _, err := try("helm status ovn-dhcp-ipam --namespace ovn-dhcp-ipam"); err == nil {
		removal = releaseNamespace + "helm uninstall ovn-dhcp-ipam --namespace ovn-dhcp-ipam; kubectl delete namespace ovn-dhcp-ipam"
	} else if _, err := try("kubectl get -f deploy/install.yaml"); err != nil {
		return
	}
	shell(t, "! kubectl get cudn lan || kubectl delete cudn lan --timeout 300s; kubectl delete net-attach-def lan --ignore-not-found")
	eventually(t, func() string { return northbound(t) })
	shell(t, removal)
	nothingLeft(t)
	if rows := northbound(t); rows != "" {
		t.Errorf("in the northbound database stays:\n%s", rows)
	}
}

// releaseNamespace allows the deletion of the daemons' namespace.
const releaseNamespace = "kubectl label namespace ovn-dhcp-ipam ovn-dhcp-ipam/keep-; "

// northbound returns the external_ids of the product's rows in OVN's northbound databases,
// except those of the address set that names the leader.
func northbound(t *testing.T) string {
	t.Helper()
	return shell(t, nbctl+`
		for table in Logical_Switch Logical_Router Port_Group Address_Set ACL QoS; do
			nbctl --format=csv --columns=external_ids list $table | grep ovn-dhcp-ipam/owner | grep -v ovn-dhcp-ipam/owner.*=fence || true
		done`)
}

// workloads runs a Deployment and a StatefulSet on the network until the test ends, and returns their pods.
func workloads(t *testing.T) []attached {
	t.Helper()
	shell(t, "kubectl apply -f test/cluster/workloads.yaml; kubectl rollout status deployment/shop --timeout 300s; kubectl rollout status statefulset/db --timeout 300s")
	t.Cleanup(func() {
		shell(t, "kubectl delete -f test/cluster/workloads.yaml --wait")
		nothingLeft(t)
	})
	all := pods(t, "network=lan")
	if len(all) != 4 {
		t.Fatalf("pods: %+v", all)
	}
	return all
}

// unchanged waits until the pods reach the gateway. They must have the addresses that they had, and reach each other.
func unchanged(t *testing.T, before []attached) {
	t.Helper()
	eventually(t, func() string {
		for _, p := range before {
			if out, err := try("kubectl exec " + p.name + " -- ping -c 1 -W 2 -I net1 10.1.192.1"); err != nil {
				return fmt.Sprintf("%s does not reach the gateway: %v\n%s", p.name, err, out)
			}
		}
		return ""
	})
	eventually(t, func() string {
		if now := pods(t, "network=lan"); fmt.Sprint(now) != fmt.Sprint(before) {
			return fmt.Sprintf("pods were %+v and are %+v", before, now)
		}
		return ""
	})
	reach(t, before)
}

// useCNI gives the nodes "thin" or "thick" Multus, and their CNI plugins another folder, until the test ends.
// It removes the installation before and after.
func useCNI(t *testing.T, multus, folder string) {
	t.Helper()
	remove(t)
	t.Cleanup(func() {
		remove(t)
		shell(t, `
			kubectl delete -f test/cluster/multus-thick.yaml --ignore-not-found --cascade=foreground
			for node in n1 n2; do machine cni $node thin /opt/cni/bin; done`)
	})
	shell(t, fmt.Sprintf("for node in n1 n2; do machine cni $node %s %s; done", multus, folder))
	if multus == "thick" {
		startThickMultus(t, folder)
	}
}

func startThickMultus(t *testing.T, folder string) {
	t.Helper()
	shell(t, "sed 's|CNI_BIN|"+folder+"|' test/cluster/multus-thick.yaml | kubectl apply -f -")
	eventually(t, func() string {
		if out, err := try("for node in n1 n2; do node $node grep multus-shim /etc/cni/net.d/00-multus.conf; done"); err != nil {
			return "thick Multus has not written its configuration: " + out
		}
		return ""
	})
}
