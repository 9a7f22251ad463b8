//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestAlertsOfSilentServer stops the server of a VLAN that has only a VM, while a pod on another VLAN goes on renewing.
func TestAlertsOfSilentServer(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.StartsFirst)
	t.Parallel()
	w := newMonitoredWorld(t, site.Options{})
	kea, err := w.Lab.StartKea(t.Context(), 90*time.Second)
	w.must(err)
	_, _, err = w.Lab.AddSiteVLAN(t.Context(), 20, quickRenewalArgs...)
	w.must(err)
	pod, netns := w.newPod("web", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.putFurtherNAD("default", "dmz", map[string]any{"name": "dmz", "vlanID": 20}), netns))
	guest := w.bootGuestOnline(w.newVM("db", 0))
	w.waitForRenewals(2)
	w.waitForSeries(`sum(ovn_dhcp_ipam_node_network_attachments{verdict="reachable"}) == 2`)
	w.waitForAlerts()
	w.assertNever(`ovn_dhcp_ipam_findings{impact!="advice"}`)

	// With this short lease, only seconds lie between the first unanswered renewals and the lease's end, and Prometheus may miss
	// them. While its DHCP client is stopped, the guest keeps the address, and the node goes on asking for it.
	w.must(guest.Signal(syscall.SIGSTOP))
	t.Cleanup(func() { _ = guest.Signal(syscall.SIGCONT) })
	w.must(kea.Stop())
	w.waitForAlerts("critical OVNDHCPServerSilent: Node node1, physnet untagged: the DHCP server does not answer the lease renewals of 1 pod or VM interfaces.")
	w.waitForSeries(`ovn_dhcp_ipam_findings{reason="DHCPLeaseOverdue", impact="at-risk", network="default/lan"}`)

	w.must(guest.Signal(syscall.SIGCONT))
	const lost = "critical OVNDHCPLeasesLost: Node node1, physnet untagged: 1 pod or VM interfaces have lost their DHCP lease."
	w.waitForAlerts(lost)
	// The alert must outlast the guest's next DISCOVERs.
	w.waitForSeries(`count_over_time(ALERTS{alertname="OVNDHCPLeasesLost", alertstate="firing"}[1h]) > 10`)
	w.waitForAlerts(lost)
	w.waitForPanels("Outages", "Reachability", "Use of the port limit", "Leases", "Renewals")

	w.must(kea.Start(t.Context()))
	w.waitForAlerts()
}

// waitForPanels waits until panels of the dashboard show something for the world's node and network.
func (w *monitoredWorld) waitForPanels(titles ...string) {
	w.t.Helper()
	file, err := os.ReadFile("../../deploy/monitoring/dashboard.json")
	w.must(err)
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	w.must(json.Unmarshal(file, &dashboard))
	expressions := map[string]string{}
	for _, panel := range dashboard.Panels {
		expressions[panel.Title] = panel.Targets[0].Expr
	}
	variables := strings.NewReplacer("$node", "node1", "$network", "default/lan", "$__rate_interval", "5m")
	for _, title := range titles {
		w.waitForSeries(variables.Replace(expressions[title]))
	}
}

// TestAlertsOfLostLeases has a pod lose its lease by its own doing, and then another one while the node can't write to the pods.
func TestAlertsOfLostLeases(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Parallel()
	w := newMonitoredWorld(t, site.Options{})
	kea, err := w.Lab.StartKea(t.Context(), 30*time.Second)
	w.must(err)
	w.attachMember("default", "web", 0, nil)
	pod, netns := w.newPod("down", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	w.runIn(netns, "ip", "link", "set", call.IfName, "down")
	w.waitForSeries(`count_over_time(ovn_dhcp_ipam_node_leases{state="lost"}[1h]) > 4`)
	const broken = "warning OVNDHCPWorkloadsImpaired: Node node1, network default/lan, physnet untagged: ovn-dhcp-ipam reports the problem InterfaceBroken (impact: outage, count: 1)."
	w.assertNever(`ALERTS{alertname=~"OVNDHCP(ServerSilent|LeasesLost)", alertstate="firing"}`)
	w.waitForAlerts(broken)

	defer w.freezeObjects()()
	w.must(kea.Stop())
	w.waitForAlerts(broken, "critical OVNDHCPLeasesLost: Node node1, physnet untagged: 1 pod or VM interfaces have lost their DHCP lease.")
}

func TestAlertsOfMistakes(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Interconnect, testenv.StartsFirst)
	t.Parallel()
	w := newMonitoredWorld(t, site.Options{NodeArgs: []string{"--add-timeout", "25s"}})
	w.attachMember("default", "web", 0, nil)
	w.waitForAlerts()
	w.testAlertsOfObjects()
	w.testAlertOfDeletedNAD()
	w.testAlertsOfFailedAdds()
	w.testAlertOfMissingDaemon()
}

func (w *monitoredWorld) testAlertsOfObjects() {
	w.apply(`{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, spec: {podSelector: {}, policyTypes: [Ingress]},
  metadata: {namespace: default, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: lna}}}
---
{apiVersion: ovn-dhcp-ipam.io/v1alpha1, kind: NetworkGrant, metadata: {name: audit},
  spec: {network: {networkAttachmentDefinition: default/lna}, namespaces: [default], portSecurity: Audit}}`)
	w.waitForAlerts(
		"warning OVNDHCPPolicyNotInForce: 1 MultiNetworkPolicy or NetworkQoS objects for network default/lna are not enforced as written: NetworkUnusable.",
		"warning OVNDHCPGrantNotInForce: 1 NetworkGrants for network default/lna don't take full effect: InvalidGrant.",
	)
	w.deleteObject("MultiNetworkPolicy", "default", "deny")
	w.deleteObject("NetworkGrant", "", "audit")
	w.waitForAlerts()
}

func (w *monitoredWorld) testAlertOfDeletedNAD() {
	w.must(w.Delete("nad", "default", "lan"))
	w.waitForAlerts("warning OVNDHCPWorkloadsImpaired: Node node1, network default/lan, physnet untagged: ovn-dhcp-ipam reports the problem NetworkUnusable (impact: at-risk, count: 1).")
	w.must(w.PutNetwork(w.lan))
	w.waitForAlerts()
}

// testAlertsOfFailedAdds starts pods on a VLAN that the site doesn't have. That is critical only once it hits a second tenant.
func (w *monitoredWorld) testAlertsOfFailedAdds() {
	typo := w.putFurtherNAD("default", "typo", map[string]any{"name": "typo", "vlanID": 99})
	newCall := func(namespace, name string) site.Call {
		pod := w.Pod(namespace, name, 0, "uid-"+name)
		w.must(w.PutPod(pod))
		return w.Attach("ADD", pod, typo, w.addNetns(name))
	}
	first := newCall("default", "first")
	w.assertAddsFail(first, newCall("default", "replica"))
	w.waitForAlerts("warning OVNDHCPWorkloadsNotStarting: Node node1, network default/typo, physnet VLAN 99: 2 pods or VMs can't start.")
	w.assertNever(`ALERTS{alertname="OVNDHCPAddsFail"}`)

	w.assertAddsFail(first, newCall("bank", "other"))
	w.waitForAlerts("critical OVNDHCPAddsFail: Node node1, physnet VLAN 99: no new pod or VM can start, and 3 are waiting.")

	w.must(w.Delete("pod", "default", "first"))
	w.must(w.Delete("pod", "default", "replica"))
	w.must(w.Delete("pod", "bank", "other"))
	w.waitForAlerts()
}

// assertAddsFail makes ADDs side by side, and follows them with DELs, as the runtime does.
func (w *monitoredWorld) assertAddsFail(calls ...site.Call) {
	var adds sync.WaitGroup
	for _, call := range calls {
		adds.Go(func() {
			if _, err := w.CNI(w.t.Context(), 0, call); err == nil {
				w.t.Error("an ADD has succeeded")
			}
		})
	}
	adds.Wait()
	w.callAtOnce("DEL", calls)
}

func (w *monitoredWorld) testAlertOfMissingDaemon() {
	const alert = "critical OVNDHCPNodeWithoutDaemon: Node node1 has no working ovn-dhcp-ipam daemon that Prometheus can reach, so the DHCP leases of its pods may not be renewed."
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.waitForAlerts(alert)
	w.setTargets(w.controller)
	w.waitForSeries("count(up offset 5s) == 1")
	w.waitForAlerts(alert)
	w.must(w.StartNode(w.t.Context(), 0))
	w.setTargets(w.controller, w.node)
	w.waitForAlerts()
}
