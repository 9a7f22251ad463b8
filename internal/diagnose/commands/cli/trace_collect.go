// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// maxCollections limits how often the daemons are asked about an attachment that keeps changing.
const maxCollections = 3

// collectCurrent is like collect, but asks again if the attachment has changed meanwhile. Beside the earlier pod, a port that
// has followed the change would look out of date.
func collectCurrent(ctx context.Context, from cluster, d daemons, pod *corev1.Pod, key string, packet bool) (e evidence.Evidence, err error) {
	for range maxCollections {
		e = collect(ctx, from, d, pod, key, packet)
		pod, err = from.GetPod(ctx, e.Namespace, e.Pod)
		if apierrors.IsNotFound(err) {
			return e, fmt.Errorf("%w: pod %s/%s was deleted during the trace", errNoLivePod, e.Namespace, e.Pod)
		}
		if err != nil || needSamePort(e.Subject, pod, key) { // A user who may only list pods can still trace a VM.
			break
		}
	}
	return e, nil
}

// needSamePort reports whether two versions of a pod have the same MAC and IP addresses on a network.
func needSamePort(before, after *corev1.Pod, key string) bool {
	addresses := func(pod *corev1.Pod) (string, portaddr.List) {
		entry, _, _ := podnet.AnnotationKeyOf(pod).Entry(pod, key) // The trace reports an annotation that can't be read.
		return entry.MAC.String(), portaddr.OfPort(entry, podnet.VMName(pod) != "")
	}
	macBefore, listBefore := addresses(before)
	macAfter, listAfter := addresses(after)
	return macBefore == macAfter && slices.Equal(listBefore, listAfter)
}

// collect asks everybody who knows something about an attachment, at the same time.
func collect(ctx context.Context, from cluster, d daemons, pod *corev1.Pod, key string, packet bool) evidence.Evidence {
	e := evidence.Evidence{Question: evidence.Question{Namespace: pod.Namespace, Pod: pod.Name, NADKey: key, Packet: packet}, Subject: pod}
	e.Interface = podnic.Of(pod, podnet.AnnotationKeyOf(pod)).SelectedInterface(key)
	e.Request = assess.UngrantedRequest(e)
	namespace, name, _ := strings.Cut(podnet.NADName(key), "/")
	var err error
	if e.NADConfig, err = from.NADConfig(ctx, namespace, name); err != nil {
		e.NADError = fmt.Errorf("NetworkAttachmentDefinition %s/%s: %w", namespace, name, err)
	}
	e.NADOwner = cudn.OwnerName(from.NADOwner(ctx, namespace, name), name, e.NADConfig)
	config := nadconfig.Read(podnet.NADName(key), e.NADConfig, d.pluginType)
	d.pluginType = config.PluginType
	e.PluginType = config.PluginType
	if config.Conf != nil {
		e.Locate(config.Conf)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var all sync.WaitGroup
	all.Go(func() {
		e.Node, e.NodeError = answerOrCause[evidence.Node](e.Question, func(q evidence.Question) ([]byte, error) {
			return d.node(ctx, pod.Spec.NodeName, q)
		})
		e.NodeError = d.orMissingNode(ctx, pod.Spec.NodeName, e.NodeError)
	})
	all.Go(func() {
		e.Controller, e.ControllerError = answerOrCause[evidence.Controller](e.Question, func(q evidence.Question) ([]byte, error) {
			return d.controller(ctx, pod.Spec.NodeName, q)
		})
	})
	all.Go(func() {
		// A user who may not read Events does without.
		_ = from.EachWarning(ctx, pod.Namespace, pod.Name, func(event *corev1.Event) {
			if event.InvolvedObject.UID == "" || event.InvolvedObject.UID == podnet.UID(pod) || event.InvolvedObject.UID == pod.UID {
				e.Events = append(e.Events, podevent.NewProblem(event.Reason, event.Message, event.Annotations))
			}
		})
	})
	all.Wait()
	d.completeUplink(ctx, pod.Spec.NodeName, e)
	return e
}

// podsIfNeeded returns what Kubernetes knows about the daemons if one of them has not answered or lacks a dependency, and else nil.
func (d daemons) podsIfNeeded(e evidence.Evidence, read func() *assess.Daemons) *assess.Daemons {
	isInOrder := e.Node != nil && e.Controller != nil && len(e.Node.Dependencies.InError()) == 0
	if isInOrder || d.usesSockets() || d.hidden != nil {
		return nil
	}
	return read()
}

// readPodsAndNodes returns what Kubernetes knows about the daemons, or nil. It lists all Nodes, so a trace calls it at most once.
func (d daemons) readPodsAndNodes(ctx context.Context) *assess.Daemons {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	h, err := readHealth(ctx, d.api, d.namespace, nil)
	if err != nil { // The question to the daemon has failed with the same error.
		return nil
	}
	return &h.Daemons
}

// answered decodes the answer of a daemon, if there is one.
func answered[A any](answer []byte, err error) (*A, error) {
	if err != nil {
		return nil, err
	}
	a := new(A)
	if err := json.Unmarshal(answer, a); err != nil {
		return nil, fmt.Errorf("read the daemon's answer: %w", err)
	}
	return a, nil
}

// namedResource returns the value of Evidence.NADResource. Another check reports a NAD that can't be read.
func namedResource(ctx context.Context, from cluster, nadKey string) corev1.ResourceName {
	namespace, name, _ := strings.Cut(podnet.NADName(nadKey), "/")
	nad, err := from.NAD(ctx, namespace, name)
	if err != nil {
		return ""
	}
	return nadconfig.NamedResource(nad.GetAnnotations())
}

// readPlacement returns the value of Evidence.Placement. It reads nothing for a pod that has a node.
func (d daemons) readPlacement(ctx context.Context, pod *corev1.Pod) *evidence.Placement {
	if d.api == nil || !assess.AwaitsPlacement(pod) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	p := &evidence.Placement{}
	p.NodesError = d.api.EachNode(ctx, "", func(node *corev1.Node) { p.Nodes = append(p.Nodes, node) })
	if p.NodesError != nil {
		return p
	}
	p.SchedulingOff = d.readPods(ctx).NodesWithout(observer.Scheduling)
	p.PodsError = d.api.EachPod(ctx, "", "", func(pods []corev1.Pod) error {
		for i := range pods {
			assess.CountRequests(p, &pods[i], pod)
		}
		return nil
	})
	return p
}

// completeUplink asks the controller that has a layer2 network's router about its uplink. That may be the one that has answered
// for node already, since a router may look for its next hop only when the node's survey arrives.
func (d daemons) completeUplink(ctx context.Context, node string, e evidence.Evidence) {
	own := e.Controller
	if own == nil || own.Uplink == nil || own.Uplink.HopMAC != "" {
		return
	}
	for socket := range strings.SplitSeq(d.controllerSocket, ",") {
		d.controllerSocket = socket
		c, err := answered[evidence.Controller](d.controller(ctx, cmp.Or(own.Uplink.RouterNode, node), e.Question))
		if err != nil && own.Uplink.RouterNode == "" {
			own.Uplink = &evidence.Uplink{Error: err.Error()}
			return
		}
		if err != nil || c.Uplink == nil {
			continue
		}
		if own.Uplink.RouterNode == "" {
			own.Uplink = c.Uplink
			return
		}
		if c.Zones != nil && c.Zones.Own == own.Uplink.RouterNode {
			own.Uplink = c.Uplink
			own.Zones.Faults = sets.List(sets.New(own.Zones.Faults...).Insert(c.Zones.Faults...))
			return
		}
	}
}

// nodesToCompare is how many other nodes are asked about a gateway that is silent, or answers only small packets.
const nodesToCompare = 3

// findWorkingNode returns another node on which a host answers what it doesn't answer on the pod's node, or "".
func findWorkingNode(ctx context.Context, d daemons, e evidence.Evidence) string {
	if e.Node == nil || e.Node.Reachability == nil || e.PhysicalNetwork == "" {
		return ""
	}
	site := e.Node.Reachability
	isSmall := site.Reason == podevent.LargePacketsLost && site.Passes > 0
	if !site.Silent && !isSmall || !site.Peer.Is4() {
		return ""
	}
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d.pluginType = e.PluginType
	network := &netcheck.Network{Evidence: e}
	all, _ := d.nodesFor(limited, network, nodeFlags{timeout: askTimeout}) // without them, more causes remain
	own := slices.IndexFunc(all, func(n netcheck.Node) bool { return n.Name == e.Node.Name })
	nodes := slices.DeleteFunc(slices.Clone(all), func(n netcheck.Node) bool {
		return n.Name == e.Node.Name || n.Daemon == "" || n.Err != nil || n.ControlPlane || network.Daemons.DisabledOn(n.Name).Has(observer.Trace)
	})
	nodes = nodes[:min(len(nodes), nodesToCompare)]

	q := e.Question
	q.Pod = evidence.NoPod
	q.StaticOnly = true // so that the nodes send only an ARP probe
	q.Network = &evidence.NetworkQuestion{Neighbor: site.Peer}
	if isSmall {
		q.Network.MTU = site.Passes + siterules.SizeMargin
	}
	answers := func(node netcheck.Node) bool {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		answer, err := d.askNode(ctx, node, q)
		return err == nil && isAnswered(*q.Network, answer)
	}
	working := filterAtOnce(nodes, answers)
	// The host may have returned since the pod's node has asked it, or only for a moment. So both nodes ask again, in turn.
	if len(working) > 0 && own >= 0 && site.Silent && !site.Isolated && answers(all[own]) {
		return ""
	}
	if working = filterAtOnce(working, answers); len(working) == 0 {
		return ""
	}
	return working[0].Name
}

// filterAtOnce tests all nodes at the same time, and returns those that pass.
func filterAtOnce(nodes []netcheck.Node, passes func(netcheck.Node) bool) []netcheck.Node {
	passed := make([]netcheck.Node, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			if passes(node) {
				passed[i] = node
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(passed, func(n netcheck.Node) bool { return n.Name == "" })
}

// isAnswered reports whether the neighbor of a question has answered a node, at the question's MTU if it has one.
func isAnswered(q evidence.NetworkQuestion, node *evidence.Node) bool {
	if q.MTU == 0 {
		return node.Network != nil && len(node.Network.Neighbors) > 0
	}
	return node.Reachability != nil && node.Reachability.Peer == q.Neighbor && node.Reachability.Passes >= q.MTU
}

// compareServers asks the few nodes whose answers tell why no DHCP server answers a pod's node. A node that doesn't answer is left
// out, and more causes remain.
func compareServers(ctx context.Context, d daemons, e evidence.Evidence) []*evidence.Node {
	questions := assess.ServerQuestions(e)
	if len(questions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d.pluginType = e.PluginType
	answers := make([]*evidence.Node, len(questions))
	var all sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(questions)) {
		all.Go(func() { answers[i] = d.askNamedNode(ctx, name, e, questions[name]) })
	}
	all.Wait()
	return slices.DeleteFunc(answers, func(n *evidence.Node) bool { return n == nil })
}

// overhearRelay returns the value of Evidence.Relayed. A node that doesn't answer only leaves more causes.
func overhearRelay(ctx context.Context, d daemons, e evidence.Evidence, conf *podnet.NetConf, surveys []*evidence.Node) map[string][]evidence.RelayedMessage {
	listen, repeat := assess.RelayQuestions(e, conf, surveys)
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d.pluginType = e.PluginType
	relayed := map[string][]evidence.RelayedMessage{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for name, q := range listen {
		all.Go(func() {
			if answer := d.askNamedNode(ctx, name, e, q); answer != nil {
				mu.Lock()
				defer mu.Unlock()
				relayed[name] = answer.Relayed
			}
		})
	}
	for name, q := range repeat {
		all.Go(func() { d.askNamedNode(ctx, name, e, q) })
	}
	all.Wait()
	return relayed
}

// askNamedNode returns the answer of one node's daemon, or nil. It doesn't list the cluster's nodes.
func (d daemons) askNamedNode(ctx context.Context, name string, e evidence.Evidence, q evidence.Question) *evidence.Node {
	if !d.usesSockets() {
		answer, _ := answered[evidence.Node](d.node(ctx, name, q))
		return answer
	}
	nodes, _ := d.nodesFor(ctx, &netcheck.Network{Evidence: e}, nodeFlags{timeout: askTimeout})
	i := slices.IndexFunc(nodes, func(n netcheck.Node) bool { return n.Name == name })
	if i < 0 {
		return nil
	}
	answer, _ := d.askNode(ctx, nodes[i], q)
	return answer
}

// collectForRemedies adds the facts that only remedies need. It costs nothing for an attachment that needs no grant.
func collectForRemedies(ctx context.Context, from cluster, d daemons, e *evidence.Evidence) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d.pluginType = e.PluginType
	var drops []evidence.Drop
	if e.Node != nil {
		reviewGrants(ctx, d, *e)
		drops = slices.Concat(e.Node.Drops, e.Node.WouldDrop)
	}
	mayGrant := e.Request != nil || slices.ContainsFunc(drops, func(drop evidence.Drop) bool { return drop.Request != nil })
	if mayGrant && d.api != nil {
		// Without the list, the controller and the node's probes still find the nodes on the workload's own VLAN.
		_ = d.api.EachNode(ctx, "", func(node *corev1.Node) { e.ClusterNodes = append(e.ClusterNodes, node) })
	}
	if vm := podnet.VMName(e.Subject); vm != "" && len(drops) > 0 {
		e.LacksVirtualMachine = d.api == nil || d.api.LacksVirtualMachine(ctx, e.Namespace, vm)
	}
	if e.NADOwner == "" && (len(drops) > 0 || e.Node == nil || !e.Node.Address.IsValid()) {
		e.SiblingNADs = siblingNADs(ctx, from, *e)
	}
}

// reviewGrants asks the controller whether it would accept what the grants for dropped frames are for.
func reviewGrants(ctx context.Context, d daemons, e evidence.Evidence) {
	for _, drops := range [][]evidence.Drop{e.Node.Drops, e.Node.WouldDrop} {
		for i, drop := range drops {
			if drop.Request == nil {
				continue
			}
			if errors.Is(e.ControllerError, context.DeadlineExceeded) { // Another question would only double the wait.
				drops[i] = droprules.Reviewed(drop, nil)
				continue
			}
			q := e.Question
			q.Request = drop.Request
			answer, _ := answered[evidence.Controller](d.controller(ctx, e.Subject.Spec.NodeName, q)) // Reviewed says if there is none
			drops[i] = droprules.Reviewed(drop, answer)
		}
	}
}

// siblingNADs returns the value of Evidence.SiblingNADs, as far as the user may list NADs.
func siblingNADs(ctx context.Context, from cluster, e evidence.Evidence) map[string]string {
	own := podnet.NADName(e.NADKey)
	network := nadconfig.Read(own, e.NADConfig, e.PluginType).Declared
	if network.Network == "" {
		return nil
	}
	served := e.PluginType
	if e.Controller != nil && plugintype.Serves(e.Controller.PluginType, served) {
		served = e.Controller.PluginType
	}
	siblings := map[string]string{}
	_ = from.EachNAD(ctx, "", func(nad *unstructured.Unstructured) {
		other := netcheck.DefinitionOf(nad)
		if config := other.Read(served); other.Key() != own && config.Ours && config.Declared.Network == network.Network {
			siblings[other.Key()] = other.Config
		}
	})
	return siblings
}
