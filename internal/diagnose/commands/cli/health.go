// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// A daemon that is down reports nothing, so status reads the daemons' health from their pods.

// healthLasts is for how long status relies on one reading of the daemons' pods.
const healthLasts = 30 * time.Second

// daemons returns the state of the daemons' pods, or nil if it is unknown.
func (l *lister) daemons() *assess.Daemons {
	if l.health == nil {
		return nil
	}
	if err := l.health.refresh(l.ctx); err != nil {
		l.miss("the daemons' pods, so problems with the daemons may be missing: %v", err)
	}
	if l.health.last == nil {
		return nil
	}
	if unread := l.health.last.Unread; unread != "" {
		l.miss("what shows why a daemon doesn't run: %s", unread)
	}
	return &l.health.last.Daemons
}

// healthReader reads the daemons' pods.
type healthReader struct {
	api       *kubeuser.User
	namespace string
	last      *health // nil if it is not known
	readAt    time.Time
	// sample is how many daemons of each kind are asked although they seem to work.
	sample int
	// about has the nodes whose zones' controllers are asked first.
	about []string
	// found is like last, but is also set if the installation has only optional daemons, or none.
	found *health
	// foundNone says that the last reading has found neither a node daemon nor a controller.
	foundNone bool
	// nodes lists the Nodes, if the caller needs them too. It may be nil.
	nodes func(see func(*corev1.Node)) error
}

func (r *healthReader) refresh(ctx context.Context) error {
	if time.Since(r.readAt) < healthLasts {
		return nil
	}
	r.readAt = time.Now()
	r.last = nil
	r.found = nil
	namespace, err := daemonNamespace(ctx, r.api, r.namespace)
	if err != nil {
		return err
	}
	r.namespace = namespace
	h, err := readHealth(ctx, r.api, namespace, r.nodes)
	if err != nil {
		return err
	}
	r.found = h
	isEmpty := len(h.Nodes) == 0 && len(h.Controllers) == 0 && !h.owns(kubeuser.NodeApp) && !h.owns(kubeuser.ControllerApp)
	r.foundNone = isEmpty && !h.lacksOwners
	switch {
	case r.foundNone:
		return fmt.Errorf("namespace %s has none", namespace) // they may run outside of pods
	case isEmpty:
		return fmt.Errorf("namespace %s has none, and the cause may be in what could not be read: %s", namespace, h.Unread)
	}
	h.ask(ctx, r.api, namespace, r.sample, r.about)
	r.last = h
	return nil
}

// isNotInstalled reports whether the last reading has found no daemon at all, and nothing that would create one.
func (r *healthReader) isNotInstalled() bool {
	return r.foundNone && r.found != nil && len(r.found.facts.Owners) == 0 && len(r.found.components) == 0
}

// report returns what Kubernetes says about the daemons' pods, or nil.
func (r *healthReader) report() *kuberules.Report {
	if r == nil || r.found == nil {
		return nil
	}
	return r.found.Kubernetes
}

// health collects the state of the daemons' pods.
type health struct {
	assess.Daemons
	running []runningDaemon
	facts   kuberules.Facts
	// components counts the pods of all programs by their name. isBeside says that one runs beside OVN-Kubernetes.
	components map[string]*healthrules.Component
	isBeside   bool
	// nodePods has the pod of each node's daemon, and prefers one that runs.
	nodePods map[string]*corev1.Pod
	// lacksOwners says that the DaemonSets or Deployments could not be read.
	lacksOwners bool
}

func newHealth() *health {
	return &health{
		Daemons:    assess.Daemons{Nodes: map[string][]assess.DaemonPod{}, Controllers: map[string][]assess.DaemonPod{}},
		components: map[string]*healthrules.Component{},
		nodePods:   map[string]*corev1.Pod{},
	}
}

// add adds a pod of any of our programs.
func (h *health) add(pod *corev1.Pod) {
	app := pod.Labels[kubeuser.AppLabel]
	node := ""
	if owner := metav1.GetControllerOf(pod); app == kubeuser.NodeApp || owner != nil && owner.Kind == "DaemonSet" {
		node = daemonNode(pod)
	}
	h.facts.AddPod(pod, node)
	h.count(pod)
	isReachable := !h.facts.IsUnreachable(pod.Spec.NodeName)
	p := assess.DaemonPod{Name: pod.Namespace + "/" + pod.Name}
	p.IsReady = h.facts.IsReady(pod)
	if owner := metav1.GetControllerOf(pod); owner != nil {
		p.Owner = owner.Name
	}
	p.IsFailing = isReachable && pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Running != nil && !c.Ready
	})
	if app != kubeuser.NodeApp && app != kubeuser.ControllerApp {
		h.addOptional(pod, p)
		return
	}
	if isReachable && isRunning(pod) {
		h.running = append(h.running, runningDaemonOf(pod, p.IsFailing))
	}
	if app == kubeuser.ControllerApp {
		h.HasZones = h.HasZones || node != ""
		h.Controllers[node] = append(h.Controllers[node], p)
		return
	}
	p.DisabledObservers = disabledObserversOf(pod)
	h.Nodes[node] = append(h.Nodes[node], p)
	h.HasZones = h.HasZones || formOf(pod) == installation.Interconnect
	if node != "" && (h.nodePods[node] == nil || isRunning(pod)) {
		h.nodePods[node] = pod
	}
}

const (
	// maxSuspects is how many pods of each daemon are asked. More than that probably share their fault, and readiness stands for the rest.
	maxSuspects = 8
	// healthSample is how many others of each health asks, in case the API accepts neither a pod's status nor Events.
	healthSample = 2
	// dependenciesTimeout limits the wait for all answers.
	dependenciesTimeout = 8 * time.Second
	// probeEventLasts is longer than the pause between a kubelet's Events for a probe that keeps failing.
	probeEventLasts = 10 * time.Minute
)

// runningDaemon is a daemon that can be asked.
type runningDaemon struct {
	pod, container, node, role, pluginType string
	isFailing                              bool
	// hasOwnSocket says that a flag has moved or turned off the socket at which the commands ask.
	hasOwnSocket bool
}

var pluginTypeFlag = regexp.MustCompile(`-plugin-type[= ](\S+)`)

func runningDaemonOf(pod *corev1.Pod, isFailing bool) runningDaemon {
	d := runningDaemon{pod: pod.Name, node: pod.Spec.NodeName, role: "controller", pluginType: wire.OVNKubernetes, isFailing: isFailing}
	own := kubeuser.DaemonContainer(pod)
	d.container = own.Name
	d.hasOwnSocket = slices.ContainsFunc(own.Args, func(arg string) bool { return arg == "--socket" || strings.HasPrefix(arg, "--socket=") })
	if pod.Labels[kubeuser.AppLabel] == kubeuser.NodeApp {
		d.role = "node"
	}
	for _, container := range pod.Spec.Containers {
		for _, match := range pluginTypeFlag.FindAllStringSubmatch(strings.Join(container.Args, " "), -1) {
			d.pluginType = match[1]
		}
	}
	return d
}

// chooseDaemons returns a bounded number of daemons: the unready ones, those whose probe has failed lately, the controllers,
// beginning with those on some nodes, and a sample of the others.
func chooseDaemons(all []runningDaemon, hasFailedProbe map[string]bool, sample int, nodes []string) (chosen []runningDaemon) {
	counts := map[string]int{} // by role
	fillUp := func(limit int, fits func(runningDaemon) bool) {
		for _, d := range all {
			if counts[d.role] < limit && fits(d) && !slices.Contains(chosen, d) {
				counts[d.role]++
				chosen = append(chosen, d)
			}
		}
	}
	fillUp(maxSuspects, func(d runningDaemon) bool { return d.isFailing })
	fillUp(maxSuspects, func(d runningDaemon) bool { return hasFailedProbe[d.pod] })
	fillUp(maxSuspects, func(d runningDaemon) bool { return d.role == "controller" && slices.Contains(nodes, d.node) })
	fillUp(maxSuspects, func(d runningDaemon) bool { return d.role == "controller" })
	fillUp(sample, func(runningDaemon) bool { return true })
	return chosen
}

// ask adds the answers of some daemons. A webhook that rejects our writes of pods rejects the kubelet's too, so a pod can stay ready
// while its probe fails. The kubelet's Events then show whom to ask, but decide nothing.
func (h *health) ask(ctx context.Context, api *kubeuser.User, namespace string, sample int, nodes []string) {
	if len(h.running) == 0 {
		return
	}
	hasFailedProbe, _ := api.PodsWithFailedProbes(ctx, namespace, time.Now().Add(-probeEventLasts)) // A user who may not read Events does without.
	ctx, cancel := context.WithTimeout(ctx, dependenciesTimeout)
	defer cancel()
	chosen := chooseDaemons(h.running, hasFailedProbe, sample, nodes)
	answers := make([]assess.DaemonAnswer, len(chosen))
	var asking sync.WaitGroup
	for i, daemon := range chosen {
		asking.Go(func() { answers[i] = daemon.ask(ctx, api, namespace) })
	}
	asking.Wait()
	h.Answers = map[string]assess.DaemonAnswer{}
	for i, daemon := range chosen {
		h.Answers[namespace+"/"+daemon.pod] = answers[i]
	}
}

func (r runningDaemon) ask(ctx context.Context, api *kubeuser.User, namespace string) assess.DaemonAnswer {
	d := daemons{api: api, namespace: namespace, pluginType: r.pluginType}
	answer, err := answered[dependenciesAnswer](d.execIn(ctx, r.pod, r.container, r.role, evidence.DependenciesQuestion()))
	switch {
	case err == nil:
		return answer.facts()
	case r.role == "node": // A central controller works without the Node of its pod.
		err = d.orMissingNode(ctx, r.node, err)
	}
	return assess.DaemonAnswer{Err: err, IsSilent: r.isSilent(err)}
}

// isSilent reports whether the error of a question is the daemon's failure to answer.
func (r runningDaemon) isSilent(err error) bool {
	return !r.hasOwnSocket && (errors.Is(err, context.DeadlineExceeded) || kubeuser.HasRun(err))
}

// orMissingNode returns the error of an exec on a node, or its cause: the API server finds no kubelet without the Node.
func (d daemons) orMissingNode(ctx context.Context, node string, err error) error {
	if err == nil || node == "" || d.usesSockets() || !d.api.IsMissing(ctx, "nodes", node) {
		return err
	}
	return fmt.Errorf("%s: %w", node, assess.ErrNoNode)
}
