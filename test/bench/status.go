// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// warnings is how many Events each pod has.
const warnings = 2

// keptProblems is how much memory "status" may take for problems, in MiB. It keeps a limited number of them. The
// garbage collector lets a heap grow to twice its size.
const keptProblems = 16

// status measures the command "status". The yardstick is to read the same pods and do nothing with them.
func (b *bench) status(ctx context.Context) (err error) {
	c, stop, err := newCluster(ctx, "physnet")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	t := &table{title: "status: the list of all attachments, from the Kubernetes API"}
	made, least := 0, 0 // least is the peak memory for the fewest pods, in MiB
	for _, pods := range []int{b.sized(500, 5), b.sized(5000, 10)} {
		progress("status: %d pods", pods)
		g, gctx := errgroup.WithContext(ctx)
		g.SetLimit(16)
		for ; made < pods; made++ {
			a := attachmentOf(made)
			g.Go(func() error {
				if err := c.createPod(gctx, a.pod, a.leased()); err != nil {
					return err
				}
				return c.warn(gctx, a.pod)
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		var listing, reading times.Times
		var memory int
		for range b.sized(5, 1) {
			began := time.Now()
			out, peak, err := watched(exec.CommandContext(ctx, b.program("ovn-dhcp-ipam"), "status", "-A", "--kubeconfig", c.kubeconfig))
			if err != nil {
				return fmt.Errorf("status: %w\n%s", err, out)
			}
			// There is also a line which says that the daemons' pods are missing.
			if listed := bytes.Count(out, []byte("\n"+namespace+" ")); listed != pods {
				return fmt.Errorf("status lists %d of %d pods:\n%s", listed, pods, out)
			}
			listing, memory = append(listing, time.Since(began)), max(memory, peak)
			began = time.Now()
			if _, err := c.api.List(ctx, metav1.ListOptions{}); err != nil {
				return err
			}
			reading = append(reading, time.Since(began))
		}
		name := func(what string) string { return fmt.Sprintf("%d attachments: %s", pods, what) }
		peak := row{figure: name("peak memory"), got: fmt.Sprintf("%d MiB", memory)}
		if least == 0 {
			least = memory
		} else {
			limit := least + keptProblems
			peak.goal = judged(fmt.Sprintf("≤ %d MiB", limit), memory <= limit)
		}
		t.add(latency(name("time"), listing, "reading the pods", reading).atMost(5), peak)
	}
	return t.print()
}

// warn creates Events on a pod, as kubelet does when an ADD fails again and again.
func (c *cluster) warn(ctx context.Context, name string) error {
	pod, err := c.api.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	for i := range warnings {
		if _, err := c.client.CoreV1().Events(namespace).Create(ctx, &corev1.Event{
			ObjectMeta:     metav1.ObjectMeta{GenerateName: name + "."},
			InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: namespace, Name: name, UID: pod.UID},
			Type:           corev1.EventTypeWarning, Reason: "FailedCreatePodSandBox", Source: corev1.EventSource{Component: "kubelet"},
			Message:       fmt.Sprintf("sandbox %d: %s", i, strings.Repeat("it failed, ", 80)),
			LastTimestamp: metav1.Now(),
		}, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// watched runs a command, and returns its output and its peak memory in MiB. It polls the memory, since the
// kernel's figure for a process that has ended includes that of its parent (execve(2), getrusage(2)).
func watched(cmd *exec.Cmd) (out []byte, peak int, err error) {
	var b bytes.Buffer
	cmd.Stdout, cmd.Stderr = &b, &b
	if err := cmd.Start(); err != nil {
		return nil, 0, err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return b.Bytes(), peak, err
		case <-tick.C:
			if now, err := peakMemory(cmd.Process.Pid); err == nil {
				peak = max(peak, now)
			}
		}
	}
}
