// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// commands measures the commands that read every pod, beside "kubectl get pods -A". A further row has the part of
// their time that is only reading: client-go's list of the same pods, in a process that is already running.
func (b *bench) commands(ctx context.Context) error {
	vms := b.sized(5000, 8)
	return withPopulation(ctx, b.sized(100, 2), b.sized(50, 2), applicationPod(), func(p *population) error {
		p.hasVMs = true
		p.template.Status.Phase = corev1.PodRunning
		progress("commands: creating %d VMs", vms)
		if err := errors.Join(p.grow(ctx, vms, 0), p.addDaemonPods(ctx)); err != nil {
			return err
		}
		kubectl, err := kube.FindTool(ctx, "kubectl")
		if err != nil {
			return err
		}
		ours := b.program("ovn-dhcp-ipam")
		last := p.podName(vms - 1)
		all := []*timedCommand{
			{name: "kubectl get pods -A", line: []string{kubectl, "get", "pods", "-A"}, prints: last},
			{name: "health", line: []string{ours, "health"}, prints: fmt.Sprintf(" %d\n", vms), mayFail: "the state is unknown"},
			{name: "status -A", line: []string{ours, "status", "-A"}, prints: last},
			{name: "status ADDRESS", line: []string{ours, "status", fmt.Sprint(attachmentOf(vms - 1).addr)}, prints: last},
		}
		if err := p.timeByTurns(ctx, all, b.sized(9, 1)); err != nil {
			return err
		}
		t := table{title: fmt.Sprintf("The commands among %d VMs on %d nodes and %d networks", vms, p.nodes, p.networks)}
		for _, c := range all[1:] {
			t.add(latency(c.name, c.took, all[0].name, all[0].took).atMost(1.5))
		}
		bare, err := p.timeBareList(ctx, b.sized(9, 1))
		if err != nil {
			return err
		}
		t.add(latency("client-go's list alone", bare, all[0].name, all[0].took))
		return t.print()
	})
}

// timedCommand is a command line, a text that shows its output to be complete, and the times of its runs.
type timedCommand struct {
	name, prints string
	line         []string
	// mayFail is an error that leaves the output complete, or "". No kubelet lets health ask the daemons here.
	mayFail string
	took    times.Times
}

// timeByTurns runs each command so many times, after one run that fills the caches.
func (p *population) timeByTurns(ctx context.Context, all []*timedCommand, rounds int) error {
	kubeconfig, err := p.plane.Kubeconfig("bench", "system:masters")
	if err != nil {
		return err
	}
	for round := range rounds + 1 {
		for _, c := range all {
			cmd := exec.CommandContext(ctx, c.line[0], c.line[1:]...)
			cmd.Env = append(cmd.Environ(), "KUBECONFIG="+kubeconfig, "KUBECACHEDIR="+filepath.Join(p.plane.Dir, "kubectl"))
			began := time.Now()
			out, err := cmd.CombinedOutput()
			if round > 0 {
				c.took = append(c.took, time.Since(began))
			}
			isExcused := c.mayFail != "" && bytes.Contains(out, []byte(c.mayFail))
			if err != nil && !isExcused || !bytes.Contains(out, []byte(c.prints)) {
				return fmt.Errorf("%s must succeed and print %q: %v\n%.2000s", c.name, c.prints, err, out)
			}
		}
	}
	return nil
}

// timeBareList reads all pods as the commands do, and does nothing with them.
func (p *population) timeBareList(ctx context.Context, rounds int) (took times.Times, err error) {
	kubeconfig, err := p.plane.Kubeconfig("bench", "system:masters")
	if err != nil {
		return nil, err
	}
	user, err := kubeuser.NewUser(kubeconfig, "")
	if err != nil {
		return nil, err
	}
	for range rounds {
		began := time.Now()
		if err := user.EachPod(ctx, "", "", func([]corev1.Pod) error { return nil }); err != nil {
			return nil, err
		}
		took = append(took, time.Since(began))
	}
	return took, nil
}

// addDaemonPods gives each node a ready pod of the node daemon and of the controller.
func (p *population) addDaemonPods(ctx context.Context) error {
	var pods []*corev1.Pod
	for i := range p.nodes {
		for _, app := range []string{podevent.NodeComponent, podevent.ControllerComponent} {
			pod := p.pod(i, fmt.Sprint(app, "-", i))
			pod.Namespace = "ovn-dhcp-ipam"
			pod.Labels = map[string]string{"app.kubernetes.io/name": app}
			pod.OwnerReferences[0].Kind = "DaemonSet"
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			pods = append(pods, pod)
		}
	}
	return p.plane.SeedPods(ctx, pods)
}
