// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/component-helpers/resource"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AwaitsPlacement reports whether a pod is not scheduled yet, and requests a resource of ours.
func AwaitsPlacement(pod *corev1.Pod) bool {
	return pod.Spec.NodeName == "" && len(networkRequests(pod)) > 0
}

// CountRequests notes what another pod takes from the pending one.
func CountRequests(p *evidence.Placement, other, pending *corev1.Pod) {
	node := other.Spec.NodeName
	if node == "" || podend.Completed(other) {
		return
	}
	if podnet.SameVM(other, pending) && other.Status.Phase == corev1.PodRunning && isAwaitedTarget(pending) {
		p.GuestNode = node
	}
	if p.Taken == nil {
		p.Taken = map[string]map[corev1.ResourceName]int64{}
	}
	if p.Taken[node] == nil {
		p.Taken[node] = map[corev1.ResourceName]int64{}
	}
	for name, n := range networkRequests(other) {
		p.Taken[node][name] += n
	}
}

// networkRequests returns what a pod needs of our resources. An extended resource always has a limit, which equals its request.
func networkRequests(pod *corev1.Pod) map[corev1.ResourceName]int64 {
	requests := map[corev1.ResourceName]int64{}
	for name, quantity := range resource.PodLimits(pod, resource.PodResourcesOptions{}) {
		if noderesource.IsOurs(name) && !quantity.IsZero() {
			requests[name] = quantity.Value()
		}
	}
	return requests
}

// exclusion says why a pod can't go to a node whatever its networks, or returns "". Affinities to pods are left to the scheduler.
func exclusion(p *evidence.Placement, pod *corev1.Pod, node *corev1.Node) string {
	cordon := corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	isSelected, _ := nodeaffinity.GetRequiredNodeAffinity(pod).Match(node) // An invalid term selects no node.
	switch {
	case node.Name == p.GuestNode:
		return "the VM is already running"
	case node.Spec.Unschedulable && keepsAway(cordon, pod):
		return "scheduling is disabled"
	case !isSelected:
		return "the labels don't match the pod's nodeSelector or node affinity"
	}
	for _, taint := range node.Spec.Taints {
		if keepsAway(taint, pod) {
			return "the pod doesn't tolerate the taint " + taint.Key
		}
	}
	return ""
}

// IsReservedForControlPlane reports whether a node's taints keep ordinary workloads away because it runs the control plane.
func IsReservedForControlPlane(taints []corev1.Taint) bool {
	return slices.ContainsFunc(taints, func(taint corev1.Taint) bool {
		isRole := taint.Key == "node-role.kubernetes.io/control-plane" || taint.Key == "node-role.kubernetes.io/master"
		return isRole && taint.Effect != corev1.TaintEffectPreferNoSchedule
	})
}

// keepsAway reports whether the scheduler never puts a pod on a node with this taint.
func keepsAway(taint corev1.Taint, pod *corev1.Pod) bool {
	const comparesNumbers = true // The API accepts such tolerations only if they are enabled.
	return taint.Effect != corev1.TaintEffectPreferNoSchedule && !scheduling.TolerationsTolerateTaint(logr.Discard(), pod.Spec.Tolerations, &taint, comparesNumbers)
}

// shortage returns why a node can't give a pod one of its resources.
func (a *attachment) shortage(requests map[corev1.ResourceName]int64, node *corev1.Node) (o unfitReason, isShort bool) {
	nadOf := map[corev1.ResourceName]string{a.NADResource: podnet.NADName(a.NADKey)}
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		offer := noderesource.OfferOf(node, name)
		why := WhyNotOffered(offer)
		if why != "" && a.Placement.SchedulingOff[node.Name] {
			why = TurnedOff
		}
		if why != "" {
			return NotOffered(name, nadOf[name], why), true
		}
		if offer.Quantity-a.Placement.Taken[node.Name][name] < requests[name] {
			return unfitReason{fmt.Sprintf("too little of %s is left for the pod, which requests %d", name, requests[name]), freePorts}, true
		}
	}
	return unfitReason{}, false
}

// lacksOnlyTest reports whether a node has all that a pod requests, apart from the resources that it is still testing.
func lacksOnlyTest(p *evidence.Placement, requests map[corev1.ResourceName]int64, node *corev1.Node) bool {
	for name, n := range requests {
		offer := noderesource.OfferOf(node, name)
		if WhyNotOffered(offer) != noderesource.Testing && offer.Quantity-p.Taken[node.Name][name] < n {
			return false
		}
	}
	return true
}

// placementFindings returns the finding of a trace about a pod that our resources keep from all nodes, or nothing.
func (a *attachment) placementFindings(p *evidence.Placement) []finding.Finding {
	a.Placement = p
	r := a.unscheduled()
	if r.Reason != podevent.NoNodeForNetwork && r.Reason != podevent.NodeDaemonNotReady {
		return nil
	}
	return a.withCancelRemedy(a.complete(Results{r})).Findings()
}

// unscheduled explains a pod that has no node. It blames our resources only if they rule out all nodes that the pod could use.
func (a *attachment) unscheduled() Result {
	r := failed(podevent.PodNotRunning, "it is not scheduled to a node yet").advise("see what the scheduler is waiting for: kubectl describe pod")
	p := a.Placement
	if p == nil {
		return r
	}
	if obstacle := a.schedulingObstacle(); obstacle != nil {
		return *obstacle
	}
	requests := networkRequests(a.Subject)
	if p.NodesError != nil {
		return r.alsoSeen("it requests a network's resource, but the nodes' offers were not read: %v", p.NodesError)
	}
	var short, excluded UnfitNodes
	var free []string
	awaitsTest := false
	for _, node := range p.Nodes {
		if why := exclusion(p, a.Subject, node); why != "" {
			excluded.Add(unfitReason{text: why}, node.Name)
		} else if o, isShort := a.shortage(requests, node); isShort {
			short.Add(o, node.Name)
			awaitsTest = awaitsTest || !p.SchedulingOff[node.Name] && lacksOnlyTest(p, requests, node)
		} else {
			free = append(free, node.Name)
		}
	}
	switch {
	case len(free) > 0 && p.PodsError != nil:
		r = r.alsoSeen("its networks are offered on %s, but other pods may have used them up, and were not read: %v", someNodes(free), p.PodsError)
	case len(free) > 0:
		r = r.alsoSeen("its networks have room on %s", someNodes(free))
	case awaitsTest:
		r = failed(podevent.PodStarting, "it is not scheduled yet, because a node is still testing its networks")
	case len(short.order) > 0:
		r = a.unschedulable(requests)
	}
	r.Finding = excluded.Explain(short.Explain(r.Finding))
	return r
}

// unschedulable returns the beginning of the finding about a pod that our resources keep from all nodes.
func (a *attachment) unschedulable(requests map[corev1.ResourceName]int64) Result {
	r := failed(podevent.NoNodeForNetwork, "it can't be scheduled, because no node that it may use has its networks available")
	if isAwaitedTarget(a.Subject) { // The guest runs on in its present pod.
		r = r.withImpact(finding.AtRisk)
	}
	if wrong, isWrong := a.wrongResource(); isWrong {
		return r.alsoSeen("%s", wrong.Message()).withRemedies(wrong.Remedies...)
	}
	if a.NADResource != "" && requests[a.NADResource] == 0 {
		return r.alsoSeen("the pod doesn't request %s, which is the resource of this network", a.NADResource)
	}
	return r
}

func (a *attachment) wrongResource() (r Result, isWrong bool) {
	nad := podnet.NADName(a.NADKey)
	mistake := nadconfig.Read(nad, a.NADConfig, a.PluginType).ResourceMistake(a.NADResource)
	if mistake == "" {
		return Result{}, false
	}
	object := "NetworkAttachmentDefinition " + nad
	if a.NADOwner != "" {
		object = "ClusterUserDefinedNetwork " + a.NADOwner
	}
	r = warning(podevent.WrongResourceName, "%s: %s", object, mistake).advise("correct the annotation, and recreate the pods that are pending")
	return r.withImpact(finding.AtRisk), true
}

// withSchedulingPlace adds a check after that of the network, if the network has opted in.
func (a *attachment) withSchedulingPlace(all []place) []place {
	if a.NADResource == "" {
		return all
	}
	network := slices.IndexFunc(all, func(p place) bool { return p.name == finding.PlaceNetwork })
	return slices.Insert(all, network+1, place{"scheduling", checkRequest})
}

// checkRequest finds a workload that the scheduler has placed without regard to its network. Nothing else would show that
// before a node fails.
func checkRequest(a *attachment) Result {
	if wrong, isWrong := a.wrongResource(); isWrong {
		return wrong
	}
	if networkRequests(a.Subject)[a.NADResource] > 0 {
		return ok("the pod requests %s", a.NADResource)
	}
	if a.isOff(observer.Scheduling) { // With the request, the pod could not run on this node.
		return turnedOff(observer.Scheduling)
	}
	remedy := "add it to the resources.limits of a container, or install the network resources injector for all pods"
	switch {
	case trunk.IsVLAN(a.Interface):
		remedy = "add it to the VM's domain.resources.limits, since nothing requests it for the VLAN of a trunk"
	case podnet.VMName(a.Subject) != "":
		remedy = "restart the VM; if you run KubeVirt 1.9 or later without the network resources injector, first add the resource to the VM's domain.resources.limits"
	}
	return warning(podevent.ResourceNotRequested, "the pod doesn't request %s, so the scheduler doesn't consider this network for it", a.NADResource).
		advise(remedy + " (docs/guides/scheduling.md)")
}

// These are further reasons why a node doesn't count as offering a resource. No daemon reports them.
const (
	// NotReported says that a node has no ready daemon, or that this doesn't know the resource.
	NotReported noderesource.Reason = "NotReported"
	// TurnedOff says that the node's observer scheduling is turned off. It appears only in texts.
	TurnedOff noderesource.Reason = "turned off"
	// NodeNotReady says that a node gets no new workloads, whatever resources its Node still has.
	NodeNotReady noderesource.Reason = "NodeNotReady"
	// Cordoned says the same of a node that is marked as unschedulable.
	Cordoned noderesource.Reason = "Cordoned"
	// ControlPlane says the same of a node that has the taint of the control plane.
	ControlPlane   noderesource.Reason = "ControlPlane"
	notAllocatable noderesource.Reason = "NotAllocatable"
)

// WhyNotOffered returns "" if the scheduler sees the resource, whatever the node's daemon has decided since. A full node may
// still list a resource that is used up.
func WhyNotOffered(o noderesource.Offer) noderesource.Reason {
	switch {
	case o.Quantity > 0 && o.Withheld != noderesource.Full:
		return ""
	case !o.IsReported:
		return NotReported
	case o.Withheld == "":
		return notAllocatable
	}
	return o.Withheld
}

// An unfitReason says why a node can't take a new workload, and what to do about it.
type unfitReason struct{ text, remedy string }

const freePorts = "stop or move workloads of that network, or add nodes (docs/reference/limits.md#ports-per-node)"

// notOfferedReasons describes each reason for which a node doesn't offer a resource.
var notOfferedReasons = map[noderesource.Reason]unfitReason{
	noderesource.NoMapping:      {"the physical network has no bridge", "map the physical network to an existing bridge in the node's ovn-bridge-mappings"},
	noderesource.CutOff:         {"nothing on the VLAN answers, although another node was answered", "repair the node's connection to the VLAN"},
	noderesource.Full:           {"the port limit is reached", freePorts},
	noderesource.Testing:        {"the first test of the network is under way", "wait for a minute"},
	noderesource.DaemonNotReady: {"the node daemon can't attach pods", `repair what "kubectl ovn-dhcp health" names for that node`},
	NotReported:                 {"the node daemon is missing, is not ready, or has not reported on it", "check that the node has a ready daemon, and that a network has this name in its annotation " + noderesource.NADAnnotation},
	TurnedOff:                   {"the observer scheduling is turned off", "turn that observer on, or remove the network's annotation " + noderesource.NADAnnotation + " and the workloads' requests (docs/guides/scheduling.md)"},
	NodeNotReady:                {"the node is not ready", "see the node's conditions: kubectl describe node"},
	Cordoned:                    {"the node is cordoned", "when the node is fit for workloads, run kubectl uncordon"},
	ControlPlane:                {"the node has the taint of the control plane", "run the workload on a worker node, or let it tolerate the taint"},
	notAllocatable:              {"the node daemon wants to offer it, but the Node's status doesn't have it", "if that lasts, see the logs of the node daemon and the kubelet"},
}

// NotOffered describes why a node doesn't offer a resource. nad is a NAD that names it, or "" if none is known.
func NotOffered(name corev1.ResourceName, nad string, why noderesource.Reason) unfitReason {
	o, isKnown := notOfferedReasons[why]
	if !isKnown {
		o = unfitReason{fmt.Sprintf("the node daemon reports %.40q", why), "see the node daemon's log"}
	}
	if why == noderesource.CutOff {
		o.remedy += fmt.Sprintf(`; "kubectl ovn-dhcp trace network %s" shows the possible causes`, plaintext.Argument(nad, "NAME"))
	}
	o.text = fmt.Sprintf("%s is not offered, because %s", name, o.text)
	return o
}

// UnfitNodes groups nodes by their reason, so that a large cluster takes no more lines than a small one.
type UnfitNodes struct {
	order []unfitReason
	nodes map[unfitReason][]string
}

// Add notes the nodes that are unfit for one reason.
func (all *UnfitNodes) Add(o unfitReason, nodes ...string) {
	if all.nodes == nil {
		all.nodes = map[unfitReason][]string{}
	}
	if all.nodes[o] == nil {
		all.order = append(all.order, o)
	}
	all.nodes[o] = append(all.nodes[o], nodes...)
}

// Explain adds the reasons and their remedies to a finding.
func (all *UnfitNodes) Explain(f finding.Finding) finding.Finding {
	for _, o := range all.order {
		f.Observations = append(f.Observations, finding.Observation{Text: "on " + someNodes(all.nodes[o]) + ", " + o.text})
		isListed := slices.ContainsFunc(f.Remedies, func(r finding.Remedy) bool { return r.Text == o.remedy })
		if o.remedy != "" && !isListed {
			f.Remedies = append(f.Remedies, propose.Step(o.remedy))
		}
	}
	return f
}

func someNodes(names []string) string { return plaintext.FirstFew(names, 3) }

// isAwaitedTarget reports whether a pod is the target of a migration, and has not started.
func isAwaitedTarget(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodRunning || podend.Begun(pod) || podnet.VMName(pod) == "" {
		return false
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // An unreadable annotation has a finding of its own.
	return podnet.LauncherOf(pod, networks).Awaited()
}

// cancelRemedies returns the way out of a migration whose target can't start, or nothing for any other pod.
//
// KubeVirt counts a migration against its limits from when the target pod exists. It gives up after 15 minutes, or after 5
// if the pod is unschedulable. Cancelling deletes a pending target at once, and leaves the guest alone
// (handlePreHandoffMigrationCancel in virt-controller).
func (a *attachment) cancelRemedies() []finding.Remedy {
	vm := podnet.VMName(a.Subject) // The pod's owner has written the name, and it goes into a command.
	if !isAwaitedTarget(a.Subject) || len(validation.IsDNS1123Subdomain(vm)) > 0 {
		return nil
	}
	cancel := fmt.Sprintf(`run "virtctl migrate-cancel -n %s %s", so that other migrations don't wait for this one; the VM keeps running`, a.Namespace, vm)
	switch {
	case !repeatedMigration.MatchString(a.Subject.Annotations["kubevirt.io/migrationJobName"]):
		return []finding.Remedy{propose.Step(cancel)}
	case a.Subject.Spec.NodeName == "": // The next target would find no node either.
		return nil
	}
	const cordon = `if another node can take the VM, run "kubectl cordon %s", because KubeVirt repeats this migration; then %s`
	return []finding.Remedy{propose.Step(fmt.Sprintf(cordon, plaintext.Argument(a.Subject.Spec.NodeName, "NODE"), cancel))}
}

// repeatedMigration matches the names of the migrations for a drain or an update. KubeVirt replaces one that is cancelled.
var repeatedMigration = regexp.MustCompile(`^kubevirt-(evacuation|workload-update)-`)

// withCancelRemedy adds cancelRemedies to the first failure of a trace, if the pod was refused for any reason.
func (a *attachment) withCancelRemedy(results Results) Results {
	first := slices.IndexFunc(results, Result.hasFailed)
	if first < 0 {
		return results
	}
	hasFailedAdd := a.add != nil && a.add.Error != "" || a.isStarting() && len(a.record.Events) > 0
	if !hasFailedAdd && results[first].Reason != podevent.NoNodeForNetwork {
		return results
	}
	for _, cancel := range a.cancelRemedies() {
		// A finding that comes from the kubelet's Event has the remedy already.
		if !slices.ContainsFunc(results[first].Remedies, func(r finding.Remedy) bool { return r.Text == cancel.Text }) {
			results[first] = results[first].withRemedies(cancel)
		}
	}
	return results
}
