//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
)

// applyRules applies the policy and the QoS of a run. Neither keeps any ping from passing.
func (c *chaosRun) applyRules() {
	c.applyPolicy(80)
	c.applyDSCP(10)
}

// applyPolicy isolates the plain pods that lack the label "exempt". They admit all addresses, and each other on a port.
func (c *chaosRun) applyPolicy(port int) {
	const pods = "{matchExpressions: [{key: kubevirt.io, operator: DoesNotExist}, {key: exempt, operator: DoesNotExist}]}"
	c.apply(policyYAML("chaos", fmt.Sprintf("{podSelector: %s, ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: '::/0'}}]}, "+
		"{from: [{podSelector: %[1]s}], ports: [{port: %d}]}]}", pods, port)))
}

func (c *chaosRun) applyDSCP(dscp int) { c.applyQoS("", fmt.Sprintf("{dscp: %d}", dscp)) }

// putSpareNetwork creates or changes a network that has no pods, and waits for its rows.
func (c *chaosRun) putSpareNetwork(vlan int) {
	network := c.LAN()
	network.Name = "spare"
	network.Config["name"] = "spare"
	network.Config["netAttachDefName"] = "default/spare"
	network.Config["vlanID"] = vlan
	c.must(c.PutNetwork(network))
	c.waitForRow("Logical_Switch_Port", "tag_request", fmt.Sprint(vlan), true)
}

func (c *chaosRun) deleteSpareNetwork() {
	c.must(c.Delete("nad", "default", "spare"))
	c.waitForRow("Logical_Switch_Port", "name", podnet.LocalnetPortName("spare"), false)
}

// spareVLAN is the VLAN of the spare network.
const spareVLAN = 3007

// runReversals makes reversals while ovn-northd is paused, and checks what OVN computes of them. It checks the results of the
// earlier rounds first, since a reversal may cause a full recompute.
func (c *chaosRun) runReversals(ctx context.Context, reversals []chaos.Reversal) error {
	if len(reversals) == 0 {
		return nil
	}
	c.checkRecompute(ctx)
	needsSpare := slices.Contains(reversals, chaos.RecreateNetwork) || slices.Contains(reversals, chaos.EditNetwork)
	if needsSpare {
		c.putSpareNetwork(spareVLAN)
	}
	err := c.Lab.WhileNorthdIsPaused(ctx, func() {
		for _, r := range reversals {
			c.story.add("while ovn-northd is paused: %s", r)
			c.reverse(r)
		}
	})
	if err != nil {
		return err
	}
	c.checkRecompute(ctx)
	if needsSpare {
		c.deleteSpareNetwork()
	}
	return nil
}

// checkRecompute fails the test if a full recompute changes anything. The run goes on, since the recompute has repaired OVN.
func (c *chaosRun) checkRecompute(ctx context.Context) {
	c.t.Helper()
	if err := c.Lab.CheckRecompute(ctx); err != nil {
		c.t.Errorf("%v\nThe last round was\n%v", err, c.story)
	}
}

// reverse makes a change and undoes it. Each reaches the northbound database, unless it concerns no pod.
func (c *chaosRun) reverse(r chaos.Reversal) {
	hasPlainPod := len(c.plainPods()) > 0
	await := func(table, column, text string, exists bool) {
		if hasPlainPod {
			c.waitForRow(table, column, text, exists)
		}
	}
	switch r {
	case chaos.RecreatePolicy:
		c.deleteObject("MultiNetworkPolicy", "default", "chaos")
		await("ACL", "match", "tcp.dst==80", false)
		c.applyPolicy(80)
	case chaos.EditPolicy:
		c.applyPolicy(81)
		await("ACL", "match", "tcp.dst==81", true)
		c.applyPolicy(80)
	case chaos.EditLabels:
		c.editPlainPods(func(pod *corev1.Pod) { metav1.SetMetaDataLabel(&pod.ObjectMeta, "exempt", "true") })
		c.waitForSelection(false)
		c.editPlainPods(func(pod *corev1.Pod) { delete(pod.Labels, "exempt") })
		c.waitForSelection(true)
	case chaos.RecreateQoS:
		c.deleteObject("NetworkQoS", "default", "q")
		await("QoS", "action", "dscp=10", false)
		c.applyDSCP(10)
	case chaos.EditQoS:
		c.applyDSCP(12)
		await("QoS", "action", "dscp=12", true)
		c.applyDSCP(10)
	case chaos.RecreateNetwork:
		c.deleteSpareNetwork()
		c.putSpareNetwork(spareVLAN)
	case chaos.EditNetwork:
		c.putSpareNetwork(spareVLAN + 1)
		c.putSpareNetwork(spareVLAN)
	}
	await("ACL", "match", "tcp.dst==80", true)
	await("QoS", "action", "dscp=10", true)
}

// plainPods returns the attached workloads that are no VMs.
func (c *chaosRun) plainPods() []*workload {
	return slices.DeleteFunc(slices.Clone(c.pods), func(p *workload) bool { return p.now == nil || p.machine })
}

func (c *chaosRun) editPlainPods(change func(*corev1.Pod)) {
	for _, p := range c.plainPods() {
		c.must(c.ChangePod("default", p.podName, change))
	}
}

// waitForSelection waits until the policy's port group has all ports of the plain pods, or none of them.
func (c *chaosRun) waitForSelection(want bool) {
	c.t.Helper()
	for _, p := range c.plainPods() {
		for ifname := range p.now.results {
			port := podnet.PortName(p.nadKey(ifname), "default", p.podName)
			uuid := c.nbctl("get", "Logical_Switch_Port", port, "_uuid")
			c.eventually(func() string {
				selected := c.nbctl("--bare", "--columns=ports", "find", "Port_Group", `external_ids:"k8s.ovn.org/name"="default:chaos"`)
				if strings.Contains(selected, uuid) != want {
					return fmt.Sprintf("whether the policy selects %s is not yet %v", port, want)
				}
				return ""
			})
		}
	}
}
