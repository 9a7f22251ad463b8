// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

const (
	// maxSuspects is how many pods of each daemon are asked why they are not ready. More than that probably share their fault.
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
	pod, node, role, pluginType string
	isFailing                   bool
}

var pluginTypeFlag = regexp.MustCompile(`-plugin-type[= ](\S+)`)

func runningDaemonOf(pod *corev1.Pod, isFailing bool) runningDaemon {
	d := runningDaemon{pod: pod.Name, node: pod.Spec.NodeName, role: "controller", pluginType: wire.OVNKubernetes, isFailing: isFailing}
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

// chooseDaemons returns a bounded number of daemons: the unready ones, those whose probe has failed lately, and a sample.
func chooseDaemons(all []runningDaemon, hasFailedProbe map[string]bool, sample int) (chosen []runningDaemon) {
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
	fillUp(sample, func(runningDaemon) bool { return true })
	return chosen
}

// ask adds the answers of some daemons. A webhook that rejects our writes of pods rejects the kubelet's too, so a pod can stay ready
// while its probe fails. The kubelet's Events then show whom to ask, but decide nothing.
func (h *health) ask(ctx context.Context, api *kubeuser.User, namespace string, sample int) {
	if len(h.running) == 0 {
		return
	}
	hasFailedProbe, _ := api.PodsWithFailedProbes(ctx, namespace, time.Now().Add(-probeEventLasts)) // A user who may not read Events does without.
	ctx, cancel := context.WithTimeout(ctx, dependenciesTimeout)
	defer cancel()
	chosen := chooseDaemons(h.running, hasFailedProbe, sample)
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
	answer, err := answered[struct{ Dependencies dependency.States }](d.execIn(ctx, r.pod, r.role, evidence.DependenciesQuestion()))
	switch {
	case err == nil:
		return assess.DaemonAnswer{Dependencies: answer.Dependencies}
	case r.role == "node": // A central controller works without the Node of its pod.
		err = d.orMissingNode(ctx, r.node, err)
	}
	return assess.DaemonAnswer{Err: err}
}

// orMissingNode returns the error of an exec on a node, or its cause: the API server finds no kubelet without the Node.
func (d daemons) orMissingNode(ctx context.Context, node string, err error) error {
	if err == nil || node == "" || d.usesSockets() || !d.api.IsMissing(ctx, "nodes", node) {
		return err
	}
	return fmt.Errorf("%s: %w", node, assess.ErrNoNode)
}
