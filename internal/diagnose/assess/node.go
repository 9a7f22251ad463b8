// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func checkPod(a *attachment) Result {
	switch pod := a.Subject; {
	case pod == nil:
		return failed(podevent.PodNotRunning, "pod %s/%s does not exist", a.Namespace, a.Pod).advise("check the name, and the namespace (-n)")
	case podend.Begun(pod) && !podend.Completed(pod) && a.hasEntry:
		return ok("it is terminating on node %s, and keeps its address until the container runtime detaches it", pod.Spec.NodeName)
	case podend.Begun(pod):
		return failed(podevent.PodNotRunning, "it has completed or is being deleted, so its address is released").
			advise("if the pod is still needed, create it again: it gets an address again")
	case pod.Spec.NodeName == "":
		return a.unscheduled()
	case podnet.VMName(pod) != "":
		return ok("runs virtual machine %s on node %s", podnet.VMName(pod), pod.Spec.NodeName)
	}
	return ok("on node %s", a.Subject.Spec.NodeName)
}

func checkNetwork(a *attachment) Result {
	nad := podnet.NADName(a.NADKey)
	if apierrors.IsForbidden(a.NADError) {
		return unknown("%v", a.NADError)
	}
	if a.NADError != nil && a.isUnselected() {
		return failed(podevent.TraceMisdirected, "%v, and the pod doesn't select it", a.NADError).advise("correct the flag --network, or leave it out")
	}
	if a.NADError != nil {
		annotation := podnet.SelectionAnnotation
		if trunk.IsVLAN(a.Interface) {
			annotation = trunk.Annotation
		}
		return failed(podevent.NetworkNotFound, "%v", a.NADError).
			advise("correct the pod's annotation " + annotation + ", or have an administrator create the NetworkAttachmentDefinition or include its namespace in a ClusterUserDefinedNetwork's namespaceSelector")
	}
	if otherType(*a.Evidence) != "" {
		return wrongType(*a.Evidence)
	}
	config := nadconfig.Read(nad, a.NADConfig, a.PluginType)
	if !config.Ours {
		return failed(podevent.InvalidNetworkConfig, "NetworkAttachmentDefinition %s has no plugin of ovn-dhcp-ipam with ipam.type dhcp", nad).
			advise("check this command's --plugin-type; if that is the daemons' type, " + a.changeNetwork("type"))
	}
	conf := config.Conf
	a.conf = conf
	refusal := config.Refusal()
	if refusal != nil && (conf == nil || !a.address().IsValid()) {
		return failed(podevent.InvalidNetworkConfig, "NetworkAttachmentDefinition %s is rejected for new attachments: %v", nad, refusal).advise(a.changeNetwork(""))
	}
	if c := a.Controller; c != nil && len(c.NADProblems) > 0 {
		reason := a.worstReason(c.NADProblems)
		r := failed(reason, "NetworkAttachmentDefinition %s is rejected: %s", nad, list(c.NADProblems)).advise(finding.RowOf(reason).Step())
		r.Subject.Kind = finding.Network
		return r.withImpact(a.impactOf(podevent.InvalidNetworkConfig))
	}
	if a.Node != nil && !a.siteAnswers() { // the site may have moved together with the network
		moved := a.layout.moved(conf, a.Node)
		if moved != "" && a.Node.FollowsEdit {
			return warning(podevent.NetworkMoved, "%s, and the node has followed", moved).
				advise("check that the nodes' switch ports have the new VLAN; if its subnet differs, " + a.recreate())
		}
		if moved != "" {
			return failed(podevent.InvalidNetworkConfig, "%s", moved).advise("undo the change to the network, or " + a.recreate())
		}
	}
	if refusal != nil {
		return warning(podevent.InvalidNetworkConfig, "NetworkAttachmentDefinition %s still serves this pod, but is rejected for new attachments: %v", nad, refusal).
			advise(a.changeNetwork(""))
	}
	if unused := config.Warning(); unused != "" {
		return warning(podevent.UnknownNetworkConfigKey, "NetworkAttachmentDefinition %s: %s", nad, unused).advise(a.changeNetwork(""))
	}
	return ok("%s on %s", conf.Name, a.layout.describe(conf))
}

// isUnselected reports whether the pod selects only other networks, so that just the user's question names this one.
func (a *attachment) isUnselected() bool {
	if a.Subject == nil || a.hasEntry || a.add != nil {
		return false
	}
	selections := podnic.Of(a.Subject, podnet.AnnotationKeyOf(a.Subject)).Selections()
	for _, s := range selections {
		if podnet.NADName(s.NADKey) == podnet.NADName(a.NADKey) {
			return false
		}
	}
	return len(selections) > 0
}

func checkDaemon(a *attachment) Result {
	const otherNode = "the daemon that answers is that of node %s, and not that of %s"
	answer := a.daemonAnswer()
	obstacle := a.nodeObstacle()
	switch node := a.node; {
	case obstacle != nil:
		return *obstacle
	case apierrors.IsForbidden(a.NodeError):
		return unknown("not asked: %v", a.NodeError)
	case answer == nil && otherType(*a.Evidence) != "":
		return unknown("not asked: the network's type names no daemon of this installation")
	case answer == nil && a.lacksDaemonPod(): // The network's type is not in doubt then.
		r := failed(podevent.NodeDaemonNotReady, "the daemon of node %s does not answer: %s", node, describeSilence(a.NodeError))
		p := a.daemons.nodeProblem(node)
		return r.alsoSeen("%s", p.Message()).withRemedies(p.Remedies...)
	case answer == nil:
		return failed(podevent.NodeDaemonNotReady, "the daemon of node %s does not answer: %s", node, describeSilence(a.NodeError)).advise(a.reachDaemon())
	case answer.Name != node && a.hasEntry: // The daemon of the pod's node has attached it, so the question has gone astray.
		return failed(podevent.TraceMisdirected, otherNode, answer.Name, node).advise("run this command on the pod's node, or name that node's --node-socket")
	case answer.Name != node:
		return failed(podevent.NodeDaemonNotReady, otherNode, answer.Name, node).advise("correct the daemon's --node-name, or run this command on the pod's node")
	case answer.Unprivileged != "":
		return failed(podevent.NodeDaemonNotReady, "%s", answer.Unprivileged).advise("give the daemon's container these capabilities")
	}
	return answering(answer.Dependencies)
}

const notAsked = "no information from the node's daemon"

func checkVSwitch(a *attachment) Result {
	switch {
	case a.Node == nil:
		return a.withoutNode()
	case a.Node.VSwitchError != "":
		return failed(podevent.OpenVSwitchUnavailable, "%s", a.Node.VSwitchError).
			advise("check that ovsdb-server and ovs-vswitchd are running on the node; their logs are in /var/log/openvswitch")
	}
	return a.withPolicyFault(ok("runs"), conntrackAbort)
}

func checkMapping(a *attachment) Result {
	switch {
	case a.Node == nil:
		return a.withoutNode()
	case a.conf == nil:
		return pending("the network's configuration is not known")
	case a.Node.MappingError != "":
		return failed(podevent.NoBridgeMapping, "%s", a.Node.MappingError).advise(a.mapBridge(a.Node.Name, a.conf.PhysicalNetworkName))
	case a.Node.VSwitchError != "":
		return unknown("not checked: Open vSwitch does not answer")
	}
	return ok("physical network %s is on bridge %s", a.conf.PhysicalNetworkName, a.Node.Bridge)
}

const installPlugin = "set the chart value paths.cniBin to where the container runtime looks for plugins; if it is right, restart the node daemon's pod, which installs the plugin. Without Kubernetes, run ovn-dhcp-ipam install, with the daemon's --cni-bin-dir"

func checkCall(a *attachment) Result {
	missing := slices.IndexFunc(a.Events, func(p podevent.Problem) bool { return p.SaysPluginIsMissing(a.PluginType) })
	never, isNeverAttached := a.neverAttached(a.now)
	switch {
	case a.entryErr != nil:
		return failed(podevent.InvalidAnnotation, "%v", a.entryErr).advise("find out who has written the annotation; a pod that is created again gets a new one")
	case a.hasEntry && a.entry.IPAMMode != podnet.IPAMTypeDHCP:
		return failed(podevent.NotAttached, "another program has attached the pod without DHCP: probably a version of OVN-Kubernetes that doesn't know ipam.type dhcp").
			advise("give ovn-dhcp-ipam a plugin type of its own (docs/installation/ovn-kubernetes.md), or upgrade OVN-Kubernetes to a version with DHCP networks of its own; then " + a.recreate())
	case a.Node != nil && a.Node.Attached:
		return ok("has succeeded%s", clause(a.Node.VF))
	case a.add == nil && isNeverAttached:
		return never
	case a.add == nil && a.Node != nil && a.Node.PluginError != "":
		return failed(podevent.PluginNotInstalled, "%s", a.Node.PluginError).advise(installPlugin)
	case a.add == nil && !a.hasEntry && missing >= 0:
		r := failed(podevent.PluginNotInstalled, "%s", sandboxError(a.Events[missing].String())).advise(installPlugin)
		r.Subject.Kind = finding.Workload // The pod's owner can write such an Event.
		return r
	case a.awaitsHotplug():
		return warning(podevent.AwaitsMigration, "interface %s was added to the running virtual machine, and waits for the migration that attaches it", a.Interface).
			advise("wait for the migration that KubeVirt starts (kubectl get vmim), or start one with virtctl migrate")
	case a.Node == nil && a.hasEntry:
		return ok("has reached the node daemon: the pod's annotation lists this network")
	case a.Node == nil:
		return a.withoutNode()
	case a.add == nil && a.isStarting() && len(a.record.Events) > 0:
		return failed(podevent.FailedCreatePodSandBox, "no call for this network has reached the daemon since it started, and the kubelet reports: %s", a.record.Events[0].Message).
			advise("correct what the kubelet reports; it tries again by itself")
	case a.add == nil:
		return failed(podevent.NotAttached, "the container runtime has not called the plugin for this pod and network since the daemon started").
			advise("see the pod's Events; check that Multus is installed, and that the pod names the network in annotation " + podnet.SelectionAnnotation + "; if the pod is already running, " + a.recreate())
	case a.add.Ended.IsZero():
		return ok("under way for %v, at step %q%s", a.now.Sub(a.add.Began).Round(time.Second/10), a.add.Step, clause(a.add.VF))
	case a.stuckAt(evidence.StepCheckSite):
		return a.addFailure()
	case a.add.Error == "":
		return failed(podevent.NotAttached, "it succeeded, but a DEL has undone it").advise("see the pod's Events for why its sandbox was removed")
	}
	return pending("the last one failed at step %q, and was undone%s", a.add.Step, clause(a.add.VF))
}

// clause returns a text as an addition to a sentence, or "" for an empty text.
func clause(text string) string {
	if text == "" {
		return ""
	}
	return "; " + text
}

// awaitsHotplug reports whether the attachment is a NIC that KubeVirt has written into the selection of a running pod.
// Unless Multus' dynamic networks controller makes an ADD for it, only the pod of the next migration gets it.
func (a *attachment) awaitsHotplug() bool {
	if podnet.VMName(a.Subject) == "" || a.Subject.Status.Phase != corev1.PodRunning || a.Interface == "" || a.hasEntry {
		return false
	}
	// An ADD that has succeeded is from before the NIC was unplugged.
	return a.add == nil || !a.add.Ended.IsZero() && a.add.Error == ""
}

// stuckAt reports whether the last ADD has failed at a step, or has been at that step for a while.
func (a *attachment) stuckAt(step string) bool {
	const while = 2 * time.Second
	return a.add != nil && a.add.Step == step && (a.add.Error != "" || a.add.Ended.IsZero() && a.now.Sub(a.add.Began) > while && !a.waitsForCap())
}

// waitsForCap reports whether --max-frame-rate has delayed the node's frames for most of the ADD's time. It reports false after
// a failed DHCP exchange, because that failure explains the wait better.
func (a *attachment) waitsForCap() bool {
	return a.add != nil && a.add.DHCP == nil && a.add.HeldByCap > a.now.Sub(a.add.Began).Abs()/2
}

// otherType returns the NAD's plugin type if the installation is known to serve a different one, and otherwise "".
func otherType(e evidence.Evidence) string {
	if e.Controller == nil || e.Controller.PluginType == "" {
		return ""
	}
	nad := podnet.NADName(e.NADKey)
	written := nadconfig.Read(nad, e.NADConfig, "")
	if !written.Ours || nadconfig.Read(nad, e.NADConfig, e.Controller.PluginType).Ours {
		return ""
	}
	return written.PluginType
}

// wrongType never advises to change the daemons' type, which would strand their other networks.
func wrongType(e evidence.Evidence) Result {
	served := e.Controller.PluginType
	e.PluginType = otherType(e)
	r := failed(podevent.WrongPluginType, "NetworkAttachmentDefinition %s has type %.64q, but this installation serves %q", podnet.NADName(e.NADKey), e.PluginType, served)
	if e.NADOwner != "" {
		return r.advise(fmt.Sprintf("use a NAD of type %q instead of ClusterUserDefinedNetwork %s, unless another program is meant to serve it", served, e.NADOwner))
	}
	text := fmt.Sprintf("change the NAD's type to %q, unless another program is meant to serve it", served)
	return r.withRemedies(propose.ChangePluginType.With(text, propose.NetworkPatches(e, map[string]any{"type": served})...))
}

// CheckInbound checks whether packets from outside hosts are taken away before they reach OVN.
func CheckInbound(e evidence.Evidence) Results {
	if e.Subject != nil && e.Node.IsTraceOff() {
		r := turnedOff(observer.Trace)
		r.Place = finding.PlaceNodePorts
		return Results{r}
	}
	if e.Subject == nil || e.Node == nil || e.Node.NodePorts == nil {
		return nil
	}
	f := judgeNodePorts(*e.Node.NodePorts, e.Node.Bridge, podnet.VMName(e.Subject) != "")
	f.Place = finding.PlaceNodePorts
	return []Result{f}
}

func judgeNodePorts(p evidence.NodePorts, bridge string, isGuest bool) Result {
	const remedy = "use another port, change the Service's nodePort, or map the network to another bridge: see docs/reference/limits.md#node-ports"
	lost := func(ports []string) string {
		return fmt.Sprintf("outside hosts can't reach %s: a flow on bridge %s takes these packets, as OVN-Kubernetes does for a NodePort Service", shortList(ports), bridge)
	}
	switch {
	case p.Error != "":
		return unknown("%s", p.Error)
	case len(p.Listening) > 0:
		return warning(podevent.NodePortsDiverted, "the pod listens, but %s", lost(p.Listening)).advise(remedy)
	case isGuest:
		return warning(podevent.NodePortsDiverted, "%s", lost(p.Diverted)).advise("if the guest listens on one of them, " + remedy)
	}
	return ok("%s; the pod has no TCP or UDP socket there", lost(p.Diverted))
}

func shortList(ports []string) string {
	const most = 12
	if len(ports) <= most {
		return strings.Join(ports, ", ")
	}
	return fmt.Sprintf("%s and %d more up to %s", strings.Join(ports[:most], ", "), len(ports)-most, ports[len(ports)-1])
}

// nodeFaultPlaces returns the places that are listed only if the node has found a fault there. They come last, because
// the attachment gets its address in spite of them.
func (a *attachment) nodeFaultPlaces() (faults []place) {
	if a.Node == nil {
		return nil
	}
	if a.Node.FilterError != "" {
		faults = append(faults, place{finding.PlaceFilters, checkFilterError})
	}
	if a.Node.Unpoliced && a.hasEgressLimit() {
		faults = append(faults, place{finding.PlaceBandwidth, checkUnenforcedLimit})
	}
	return faults
}

func (a *attachment) hasEgressLimit() bool {
	if a.Subject == nil {
		return false
	}
	limits, err := podnet.ParseBandwidth(a.Subject.Annotations)
	return err == nil && limits.Egress > 0
}

func checkUnenforcedLimit(a *attachment) Result {
	return warning(podevent.BandwidthNotEnforced, "%s is not enforced: the node's interface has no policing filter, because the kernel rejected it or the pod was annotated after it started", podnet.EgressBandwidthAnnotation).
		advise("check that the node has Open vSwitch's kernel datapath and the modules sch_ingress, cls_matchall, cls_basic and act_police (search ovs-vswitchd's log for \"policing\"); then " + a.recreate())
}

func checkBottleneck(a *attachment) Result { return a.judgeBottleneck(*a.Node.Bottleneck) }

func (a *attachment) judgeBottleneck(b evidence.Bottleneck) Result {
	fits := b.Device.MTU - b.Overhead
	remedy := fmt.Sprintf("raise the MTU of %s and of the network behind it to %d; or, for an MTU of %d, %s",
		b.Device.Name, b.MTU+b.Overhead, fits, a.changeNetwork("mtu"))
	owner := "network"
	if a.Subject != nil {
		owner = "interface"
		remedy += ", then " + a.recreate()
	}
	return failed(podevent.LargePacketsLost, "the %s has MTU %d, but packets above %d bytes can't leave the node, because %s has MTU %d", owner, b.MTU, fits, b.Device.Name, b.Device.MTU).advise(remedy)
}

func checkFilterError(a *attachment) Result {
	remedy := "give the node Linux 5.16 or later with the modules nf_tables, nft_limit, nft_dup_netdev and nft_fwd_netdev (docs/operations/security.md#the-nodes-filters)"
	if !a.hasGuest() {
		remedy = "recreate the pod without hostUsers: false, if it has that; otherwise " + remedy
	}
	return failed(podevent.FiltersNotInstalled, "the interface lacks some of the node's filters: %s", a.Node.FilterError).
		advise(remedy)
}
