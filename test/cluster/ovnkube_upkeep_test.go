//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import "testing"

// survives checks that pods keep their addresses and both their networks over a disruption of n2. Afterwards a new pod
// has to get a lease there.
func (o ovnKube) survives(t *testing.T, disrupt func(onN2 attached)) {
	t.Helper()
	pair := o.startPods(t, "lan")
	o.answers(t, pair[1].address)
	disrupt(pair[1])
	apply(t, o.podManifest("later", "n2", "lan"))
	o.answers(t, attachment(t, "later").address)
	o.connected(t, pair...)
	o.podNetworkWorks(t, pair[0], pair[1])
}

// ovnKubeNodeOfN2 selects the pod on n2 that has ovnkube and OVN.
const ovnKubeNodeOfN2 = "pod -n ovn-kubernetes -l app=ovnkube-node --field-selector spec.nodeName=n2"

func (o ovnKube) restartOVNKubeNode(t *testing.T) {
	o.survives(t, func(pod attached) {
		ping := startOutsidePing(t, pod)
		shell(t, "kubectl delete "+ovnKubeNodeOfN2)
		o.waitFor(t, "kubectl wait --for=condition=Ready "+ovnKubeNodeOfN2)
		ping.checkNoLoss(t)
	})
}

func (o ovnKube) restartOVS(t *testing.T) {
	o.survives(t, func(attached) { shell(t, "machine restart n2 ovsdb-server; machine restart n2 ovs-vswitchd") })
}

func (o ovnKube) lostDatabases(t *testing.T) {
	o.survives(t, func(attached) {
		const identity = "node n2 ovn-nbctl --db=unix:/run/openvswitch/ovnnb_db.sock get NB_Global . _uuid"
		before := shell(t, identity)
		shell(t, "node n2 rm /var/lib/openvswitch/ovn{nb,sb}_db.db; kubectl delete --now "+ovnKubeNodeOfN2)
		if o.waitFor(t, identity) == before {
			t.Fatal("n2 still has its northbound database")
		}
	})
}

func (o ovnKube) reboot(t *testing.T) {
	o.survives(t, func(attached) { shell(t, "machine reboot n2") })
}

// localGateway switches OVN-Kubernetes to its local gateway mode under running pods. The cluster stays in that mode.
func (o ovnKube) localGateway(t *testing.T) {
	o.survives(t, func(attached) {
		shell(t, `
			kubectl -n ovn-kubernetes patch daemonset ovnkube-node -p '{"spec": {"updateStrategy": {"rollingUpdate": {"maxUnavailable": 2}}}}'
			test/cluster/ovn-kubernetes.sh install "$OVN_KUBERNETES" --set global.gatewayMode=local`)
		o.waitFor(t, `[ $(kubectl get nodes -o yaml | grep -c '"mode":"local"') = 2 ]`)
	})
}

// unprivileged switches ovnkube-node to the mode in which its CNI plugin sets up the pods' interfaces. The cluster stays in that mode.
// The container keeps its privileges: the chart's value global.unprivilegedMode leaves it a bidirectional mount, which needs them.
func (o ovnKube) unprivileged(t *testing.T) {
	o.survives(t, func(attached) {
		shell(t, `
			kubectl -n ovn-kubernetes set env daemonset/ovnkube-node -c ovnkube-controller OVN_UNPRIVILEGED_MODE=yes
			kubectl -n ovn-kubernetes rollout status daemonset/ovnkube-node --timeout 10m`)
		o.waitFor(t, "node n2 sh -c 'grep -lae --unprivileged-[m]ode /proc/[0-9]*/cmdline'")
	})
}
