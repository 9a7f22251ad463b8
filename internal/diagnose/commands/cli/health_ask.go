// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// depth says how thoroughly a command asks the daemons about their dependencies. The zero value is that of status.
type depth struct{ isForHealth bool }

// sample returns how many daemons of each kind are asked although they seem to work. A pod's readiness is some seconds old, and the
// API may accept neither that nor Events.
func (d depth) sample() int {
	if d.isForHealth {
		return maxSuspects
	}
	return 0
}

// patience returns how long a question may take to reach a daemon's pod. Only health has no result without the answer.
func (d depth) patience() time.Duration {
	if d.isForHealth {
		return dependenciesTimeout
	}
	return 2 * time.Second
}

const (
	// maxSuspects is how many pods of each daemon are asked. More than that probably share their fault, and readiness stands for the rest.
	maxSuspects = 8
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
	for _, match := range pluginTypeFlag.FindAllStringSubmatch(strings.Join(own.Args, " "), -1) {
		d.pluginType = match[1]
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
func (h *health) ask(ctx context.Context, api *kubeuser.User, namespace string, depth depth, nodes []string) {
	if len(h.running) == 0 {
		return
	}
	hasFailedProbe, _ := api.PodsWithFailedProbes(ctx, namespace, time.Now().Add(-probeEventLasts)) // A user who may not read Events does without.
	ctx, cancel := context.WithTimeout(ctx, dependenciesTimeout)
	defer cancel()
	chosen := chooseDaemons(h.running, hasFailedProbe, depth.sample(), nodes)
	answers := make([]assess.DaemonAnswer, len(chosen))
	var asking sync.WaitGroup
	for i, daemon := range chosen {
		asking.Go(func() { answers[i] = daemon.ask(ctx, api, namespace, depth) })
	}
	asking.Wait()
	h.Answers = map[string]assess.DaemonAnswer{}
	for i, daemon := range chosen {
		h.Answers[namespace+"/"+daemon.pod] = answers[i]
	}
}

func (r runningDaemon) ask(ctx context.Context, api *kubeuser.User, namespace string, depth depth) assess.DaemonAnswer {
	q := evidence.DependenciesQuestion()
	q.ForHealth = depth.isForHealth
	question, err := json.Marshal(q)
	if err != nil {
		return assess.DaemonAnswer{Err: err}
	}
	var out askOutput
	asking, giveUp := context.WithCancel(ctx)
	defer giveUp()
	defer time.AfterFunc(depth.patience(), func() {
		if !out.hasBegun.Load() {
			giveUp()
		}
	}).Stop()
	d := daemons{api: api, namespace: namespace, pluginType: r.pluginType}
	err = api.Stream(asking, namespace, r.pod, r.container, nil, &out, d.askCommand(r.role, question)...)
	if err == nil {
		answer, err := answered[dependenciesAnswer](out.answer.Bytes(), nil)
		if err != nil {
			return assess.DaemonAnswer{Err: err}
		}
		return answer.facts()
	}
	hasRun := out.hasBegun.Load() || kubeuser.HasRun(err)
	switch {
	case hasRun && r.hasOwnSocket: // Its readiness is its only answer.
		return assess.DaemonAnswer{}
	case !hasRun && asking.Err() != nil:
		err = errExecHangs
	case r.role == "node": // A central controller works without the Node of its pod.
		err = d.orMissingNode(ctx, r.node, err)
	}
	return assess.DaemonAnswer{Err: err, IsSilent: hasRun}
}

var errExecHangs = errors.New("the API server has started no command in the pod, as when it doesn't reach the kubelet")

// askOutput is the output of the command ask. That prints an empty line before it waits for the daemon, which tells a silent daemon
// from an exec that hangs on its way.
type askOutput struct {
	hasBegun atomic.Bool
	answer   bytes.Buffer
}

func (o *askOutput) Write(p []byte) (int, error) {
	o.hasBegun.Store(true)
	return o.answer.Write(p)
}

// orMissingNode returns the error of an exec on a node, or its cause: the API server finds no kubelet without the Node.
func (d daemons) orMissingNode(ctx context.Context, node string, err error) error {
	if err == nil || node == "" || d.usesSockets() || !d.api.IsMissing(ctx, "nodes", node) {
		return err
	}
	return fmt.Errorf("%s: %w", node, assess.ErrNoNode)
}
