//go:build cluster && ovnkubernetes

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"testing"
)

// ovnKube has the scenarios that run beside OVN-Kubernetes, and their helpers.
type ovnKube struct{}

// TestOVNKubernetes follows the quickstart beside the real OVN-Kubernetes whose image and chart are in the folder
// $OVN_KUBERNETES, and then runs the scenarios.
func TestOVNKubernetes(t *testing.T) {
	var o ovnKube
	runScenarios(t, o.logs, o.install, []scenario{
		{"Quickstart", o.quickstart},
		{"Leases", o.leases},
		{"Policy", o.policy},
		{"QoS", o.qos},
		{"IPv6", o.ipv6},
		{"AnswerOVN", o.answerOVN},
		{"LearnAll", o.learnAll},
		{"Migration", o.migration},
		{"NodeAddresses", o.nodeAddresses},
		{"NodePort", o.nodePort},
		{"DHCPDaemon", o.dhcpDaemon},
		{"PrimaryNetwork", o.primaryNetwork},
		{"Layer2", o.layer2},
		{"LabelledNetwork", o.labelledNetwork},
		{"RestartOVNKubeNode", o.restartOVNKubeNode},
		{"RestartOVS", o.restartOVS},
		{"LostDatabases", o.lostDatabases},
		{"Reboot", o.reboot},
		{"LocalGateway", o.localGateway},
		{"Unprivileged", o.unprivileged},
	})
	o.logVersions(t)
}

// logVersions logs what the scenarios have run with.
func (ovnKube) logVersions(t *testing.T) {
	t.Helper()
	t.Log(shell(t, `
		kubectl -n ovn-kubernetes exec daemonset/ovnkube-node -c ovn-northd -- sh -c 'cat /root/git_info; ovn-northd --version'
		node n1 ovs-vswitchd --version
		grep 'died.*restarting' "$CLUSTER"/nodes/*/var/log/openvswitch/ovs-vswitchd.log || echo "ovs-vswitchd has not crashed"`))
}

// install installs OVN-Kubernetes and runs the quickstart's commands. It leaves out what a kept cluster already has.
func (ovnKube) install(t *testing.T) {
	t.Helper()
	shell(t, `helm status ovn-kubernetes || test/cluster/ovn-kubernetes.sh install "$OVN_KUBERNETES"`)
	if _, err := try("helm status ovn-dhcp-ipam --namespace ovn-dhcp-ipam"); err == nil {
		return
	}
	t.Log(shell(t, quickstart(t, ".")))
	shell(t, `ln -sf "$PWD/bin/kubectl-ovn_dhcp" "$CLUSTER/bin/"`)

	// The scenarios work in the namespace default, so the quickstart's network and pod move there.
	leaveQuickstartNamespace(t)
	shell(t, inDefault+"deploy/examples/lan.yaml | kubectl create -f -\n"+commands(t, "docs/getting-started/quickstart.md", "Start a pod"))
}

// logs adds the logs of both products to the output of a test that fails.
func (ovnKube) logs(t *testing.T) {
	logs(t)
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		out, _ := try(`tail -n 10 "$CLUSTER"/nodes/*/var/log/ovs-vswitchd.log
			kubectl -n ovn-kubernetes logs -l app=ovnkube-node -c ovnkube-controller --prefix --tail 30`)
		t.Log(out)
	})
}

// quickstart checks the quickstart's pod, and that trace finds nothing wrong with it or its network.
func (o ovnKube) quickstart(t *testing.T) {
	o.connected(t, attachment(t, "web"))
	o.waitFor(t, "kubectl ovn-dhcp trace pod default/web")
	t.Log(o.waitFor(t, "kubectl ovn-dhcp trace network lan"))

	// The readiness probe of the node daemon connects to ovs-vswitchd every five seconds, which must cause no warning.
	o.waitFor(t, `
		warnings() { awk '/connection dropped/' "$CLUSTER"/nodes/*/var/log/ovs-vswitchd.log | wc -l; }
		before=$(warnings); sleep 12; [ $(warnings) = $before ]`)
}
