//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// layer2Network is the network blue. The site needs a route to its subnet via 10.1.192.70.
const layer2Network = `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: blue}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "blue", "type": "ovn-dhcp", "netAttachDefName": "default/blue",
     "topology": "layer2", "subnets": "10.50.0.0/24", "physicalNetworkName": "physnet",
     "ipam": {"type": "dhcp", "relay": {"server": "10.1.192.1", "address": "10.1.192.70/24", "nextHop": "10.1.192.1", "nodes": ["n1", "n2"]}}}`

// layer2 runs a layer2 network of each product. On ours, a guest migrates under a policy. A restart of OVN-Kubernetes must
// change none of our rows.
func (o ovnKube) layer2(t *testing.T) {
	shell(t, "phys ip route replace 10.50.0.0/24 via 10.1.192.70")
	apply(t, `
apiVersion: k8s.ovn.org/v1
kind: UserDefinedNetwork
metadata: {name: theirs}
spec:
  topology: Layer2
  layer2: {role: Secondary, subnets: [10.201.0.0/24]}
---`+layer2Network)
	shell(t, "kubectl wait --for=condition=NetworkCreated --timeout 5m userdefinednetwork/theirs")
	theirs := func(name, node string) string { return o.podManifest(name, node, "theirs") }
	apply(t, theirs("theirs-1", "n1")+theirs("theirs-2", "n2"))
	// TCP would fail there, because the userspace datapath doesn't complete offloaded checksums.
	const theirsWorks = `kubectl exec theirs-1 -- ping -c 1 -W 2 $(kubectl exec theirs-2 -- ip -4 address show net1 | grep -Po 'inet \K[0-9.]+')`
	pair := o.startPods(t, "blue")
	o.answers(t, pair[0].address)
	o.answers(t, pair[1].address)
	o.waitFor(t, theirsWorks)
	t.Log(o.waitFor(t, "kubectl ovn-dhcp trace pod default/"+pair[1].name))
	t.Log(o.waitFor(t, "kubectl ovn-dhcp trace network blue"))

	o.isolate(t, "blue")
	machine, guest := startGuest(t, "blue", "blue")
	runDHCPClient(t, guest)
	guest = migrateGuest(t, machine, guest, func(guest attached) { o.admitsByLabel(t, pair[0], guest.address) })

	const ourRows = `for n in n1 n2; do for table in Logical_Switch Logical_Switch_Port Logical_Router Logical_Router_Port Port_Group ACL; do
		node $n ovn-nbctl --db=unix:/run/openvswitch/ovnnb_db.sock -f csv --columns=_uuid,name,external_ids list $table
	done; done | grep ovn-dhcp-ipam/owner | grep -v virt-launcher | sed -E 's/ovn-dhcp-ipam.recompute=[^,}]*//' | sort`
	before := shell(t, ourRows)
	resume := o.stopControllers(t) // they would repair the damage
	shell(t, "kubectl -n ovn-kubernetes delete pod -l app=ovnkube-node")
	o.waitFor(t, "kubectl -n ovn-kubernetes wait --for=condition=Ready pod -l app=ovnkube-node")
	apply(t, theirs("theirs-3", "n1")+theirs("theirs-4", "n2"))
	shell(t, "kubectl wait --for=condition=Ready --timeout 5m pod/theirs-3 pod/theirs-4")
	if after := shell(t, ourRows); after != before {
		t.Errorf("our rows were\n%s\nand after the restart are\n%s", before, after)
	}
	resume()
	o.admitsByLabel(t, pair[1], pair[0].address, guest.address)
	o.waitFor(t, theirsWorks)
}

// stopControllers removes our controllers' pods until the result is called.
func (o ovnKube) stopControllers(t *testing.T) (resume func()) {
	t.Helper()
	const patch = `kubectl -n ovn-dhcp-ipam patch daemonset ovn-dhcp-ipam-controller -p '{"spec": {"template": {"spec": {"nodeSelector": {"stopped": %s}}}}}'`
	resume = func() { shell(t, fmt.Sprintf(patch, "null")) }
	t.Cleanup(resume)
	shell(t, fmt.Sprintf(patch, `"true"`))
	o.waitFor(t, "! kubectl -n ovn-dhcp-ipam get pods -o name | grep controller")
	return resume
}

// labelledNetwork checks that the ClusterUserDefinedNetwork of the guide is ours, also as older versions of OVN-Kubernetes need it.
func (o ovnKube) labelledNetwork(t *testing.T) {
	shell(t, "helm -n ovn-dhcp-ipam upgrade ovn-dhcp-ipam deploy/chart --reuse-values --set labelledNetworks=true")
	guide := shell(t, `sed -n '/^apiVersion: k8s.ovn.org/,/mode: DHCP/p' docs/guides/networks.md | `+inDefault)
	for name, mode := range map[string]string{"cameras": "DHCP", "doors": "Disabled"} {
		apply(t, strings.NewReplacer("sensors", name, "310", "100", "DHCP", mode).Replace(guide))
		shell(t, "kubectl wait --for=condition=NetworkCreated --timeout 5m clusteruserdefinednetwork/"+name)
		pair := o.startPods(t, name)
		o.answers(t, pair[0].address)
		reach(t, pair)
		o.waitFor(t, "kubectl ovn-dhcp trace pod default/"+pair[1].name)
	}
	shell(t, "kubectl annotate clusteruserdefinednetwork cameras ovn-dhcp-ipam/guest-client-id=mac")
	o.waitFor(t, `kubectl get net-attach-def cameras -o jsonpath={.spec.config} | grep '"type":"ovn-dhcp".*"guestClientID":"mac"'`)
	shell(t, "! kubectl label clusteruserdefinednetwork cameras ovn-dhcp-ipam/serve-")
}
