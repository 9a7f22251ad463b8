// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// ourNetwork is the product on the lab's physical network.
type ourNetwork struct {
	netnsPath string
	// nads holds the NAD lan of each namespace.
	nads map[string]site.Network
	// isAudited has the namespaces that begin in audit mode.
	isAudited map[string]bool
}

func (w *world) newOurNetwork(plans []placedPlan) ourNetwork {
	w.must(w.Lab.DHCP.Stop())
	n := ourNetwork{w.Lab.PhysNetns(), map[string]site.Network{}, map[string]bool{}}
	for _, namespace := range []string{withPolicies, withoutPolicies} {
		n.nads[namespace] = w.putFurtherNAD(namespace, "lan", map[string]any{"name": namespace})
	}
	for _, plan := range plans {
		ipam := podnet.IPAM{Type: podnet.IPAMTypeDHCP}
		if plan.Kind == behavior.AnsweredGuests {
			ipam.Answer = podnet.AnswerOVN
		}
		n.nads[plan.namespace()] = w.putFurtherNAD(plan.namespace(), "lan", map[string]any{"name": plan.networkName(), "ipam": ipam})
		n.isAudited[plan.namespace()] = plan.Audited
		if plan.Audited {
			w.setPortSecurity(plan.networkName(), plan.namespace(), "Audit")
		}
		if plan.Policy != behavior.NoPolicy {
			w.apply(plan.policyYAML())
		}
	}
	return n
}

// networkName returns the observers' network, unless the plan needs other settings. All networks are on one VLAN.
func (p placedPlan) networkName() string {
	if p.Kind == behavior.AnsweredGuests {
		return "answered-" + p.observerNamespace()
	}
	return p.observerNamespace()
}

// grantsOfPlans returns the value of --static-ranges.
func grantsOfPlans(plans []placedPlan) string {
	var items strings.Builder
	for _, p := range plans {
		if p.Audited {
			continue
		}
		grant := fmt.Sprintf("range: %s-%s, subnet: 10.1.192.0/24, gateway: 10.1.192.1", p.sharedAddr(), p.staticAddr(behavior.B).Addr())
		switch p.Kind {
		case behavior.ImportedGuests:
			grant += ", adopt: true, addressesPerNIC: 2"
		case behavior.StationGuests:
			grant = "stations: 2"
		}
		fmt.Fprintf(&items, "\n- {network: %s, namespaces: [%s], %s}", p.networkName(), p.namespace(), grant)
	}
	return items.String()
}

// policyYAML returns a policy that allows only the plan's ports.
func (p placedPlan) policyYAML() string {
	others := netip.PrefixFrom(outsideObserver.Addr(), 32)
	if p.networkName() != p.observerNamespace() || p.Audited {
		others = outsideObserver.Masked() // selectors don't match the pods of another network, nor addresses without a grant
	}
	rule := fmt.Sprintf("[{namespaceSelector: {}}, {ipBlock: {cidr: %s}}, {ipBlock: {cidr: %s/32}}], "+
		"ports: [{protocol: TCP, port: %d, endPort: %d}, {protocol: UDP, port: %[3]d, endPort: %[4]d}]",
		others, p.group(), p.firstPort(), p.firstPort()+portsPerPlan-1)
	spec := fmt.Sprintf("{podSelector: {}, policyTypes: [%s], ingress: [{from: %s}], egress: [{to: %[2]s}]}", p.Policy, rule)
	return strings.Replace(policyYAML("probes", spec), "namespace: default", "namespace: "+p.namespace(), 1)
}

func (n ourNetwork) switchNetns() string { return n.netnsPath }

func (ourNetwork) createPod(w *world, pod *corev1.Pod) { w.must(w.PutPod(pod)) }

func (ourNetwork) changePod(w *world, pod *corev1.Pod, change func(*corev1.Pod)) {
	w.must(w.ChangePod(pod.Namespace, pod.Name, change))
}

func (ourNetwork) deletePod(w *world, pod *corev1.Pod) {
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
}

// attach repeats a failed ADD, as the kubelet does.
func (n ourNetwork) attach(w *world, s *podSandbox, ifname string) (mac net.HardwareAddr) {
	poll.Within(w.t, 2*probeTimeout, func() error {
		result, err := w.CNI(w.t.Context(), w.nodeOf(s.pod), w.AttachAs("ADD", s.pod, n.nads[s.pod.Namespace], s.netns, ifname))
		if err != nil {
			w.t.Logf("the ADD of %s has failed: %v", s.pod.Name, err)
			n.detach(w, s, ifname)
			return err
		}
		mac, err = net.ParseMAC(result.Interfaces[1].Mac)
		return err
	})
	if n.isAudited[s.pod.Namespace] { // a real guest takes longer to boot or migrate than audit mode to begin
		w.waitForAuditedPorts(s.pod, len(s.interfaces))
	}
	return mac
}

func (n ourNetwork) detach(w *world, s *podSandbox, ifname string) {
	w.callCNI(w.nodeOf(s.pod), w.AttachAs("DEL", s.pod, n.nads[s.pod.Namespace], s.netns, ifname))
}

// waitForPort doesn't wait, because the port has to work after the ADD.
func (ourNetwork) waitForPort(*world, *podSandbox, string) {}

// waitForRemoval allows for a difference from a bridge: OVN answers ARP for a port until its flows are gone.
func (ourNetwork) waitForRemoval(w *world, s *podSandbox) {
	node := w.nodeOf(s.pod)
	poll.Eventually(w.t, poll.True("the removal of the ports of pod "+s.pod.Name, func() bool {
		ports := w.nbctlOn(node, "--bare", "--columns=name", "find", "Logical_Switch_Port", fmt.Sprintf("options:iface-id-ver=%q", s.pod.UID))
		return ports == ""
	}))
	w.nbctlOn(node, "--wait=hv", "sync")
}

// forgetStation leaves it to the product to notice.
func (ourNetwork) forgetStation(*world, *podSandbox) {}

func (ourNetwork) stopDaemons(w *world) {
	w.must(w.StopNode(behavior.LostNode, syscall.SIGKILL))
	w.must(w.Lab.Nodes[behavior.LostNode].StopController())
	if w.hasZonePerNode() {
		w.must(w.SignalControllerOf(0, behavior.LostNode, syscall.SIGSTOP))
	}
	w.setNodeReady(behavior.LostNode, corev1.ConditionUnknown)
}

func (ourNetwork) startDaemons(w *world) {
	w.must(w.Lab.Nodes[behavior.LostNode].StartController())
	w.setNodeReady(behavior.LostNode, corev1.ConditionTrue)
	w.must(w.SignalControllerOf(0, behavior.LostNode, syscall.SIGCONT))
	w.must(w.StartNode(w.t.Context(), behavior.LostNode))
}

// explainFailure logs what is known of the workloads on our network, if the plan has failed.
func (p *player) explainFailure() {
	if !p.t.Failed() {
		return
	}
	p.t.Logf("To play only this plan, run TestBridgeComparison with SEED=%d SEEDS=1.", p.plan.Seed)
	for _, l := range p.workloads {
		if l.sandbox == nil {
			continue
		}
		if pod, err := p.GetPod(p.plan.namespace(), l.sandbox.pod.Name); err == nil {
			p.t.Logf("pod %s has the annotation %s", pod.Name, pod.Annotations[p.Annotation()])
		}
	}
}
