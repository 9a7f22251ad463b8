// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
)

// podStartTimeout limits the time until all pods of a group run.
const podStartTimeout = 5 * time.Minute

// realCluster is the cluster of test/cluster, with kubelets, for OVN-Kubernetes.
type realCluster struct {
	dir string
	// lifeline is a pipe to the cluster, which ends when this process does.
	lifeline *os.File
}

func newRealCluster() (*realCluster, error) {
	work, err := os.MkdirTemp("", "cluster")
	if err != nil {
		return nil, err
	}
	return &realCluster{dir: filepath.Join(work, "c")}, nil
}

// start starts the cluster, whose nodes load an image's archive.
func (c *realCluster) start(ctx context.Context, image string) error {
	input, lifeline, err := os.Pipe()
	if err != nil {
		return err
	}
	defer input.Close()
	c.lifeline = lifeline
	up := exec.CommandContext(ctx, "test/cluster/cluster.sh", "up", c.dir, image)
	up.Env = append(os.Environ(), "LIFELINE=yes", "POD_NETWORK=ovn-kubernetes")
	up.Stdin = input
	return quiet(up)
}

// stop copies the cluster's logs to the part's folder, and removes the cluster.
func (c *realCluster) stop() error {
	defer c.lifeline.Close()
	_, err := c.run(context.Background(), "copy_logs", session.Folder())
	return errors.Join(err, quiet(exec.Command("test/cluster/cluster.sh", "down", c.dir)), os.Remove(filepath.Dir(c.dir)))
}

// command returns a command of test/cluster/bench.sh.
func (c *realCluster) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "test/cluster/bench.sh", args...)
	cmd.Env = append(os.Environ(), "CLUSTER="+c.dir)
	cmd.WaitDelay = time.Second // The children of a killed script keep its output open.
	return cmd
}

// run runs a command of test/cluster/bench.sh, and returns its output.
func (c *realCluster) run(ctx context.Context, args ...string) (string, error) {
	cmd := c.command(ctx, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return string(out), nil
}

// startPods creates a group of pods. It returns the time until all run, and the times of their secondary network's ADDs.
// Each pod must have its lease, and answer at that address.
func (c *realCluster) startPods(ctx context.Context, group string, count int, network string) (took time.Duration, adds calls, err error) {
	began := time.Now()
	if _, err := c.run(ctx, "create", group, fmt.Sprint(count), network); err != nil {
		return 0, nil, err
	}
	if err := c.awaitRunning(ctx, group, count); err != nil {
		return 0, nil, err
	}
	took = time.Since(began)
	if network == "" {
		return took, nil, nil
	}
	if _, err := c.run(ctx, "check", group, fmt.Sprint(count)); err != nil {
		return 0, nil, err
	}
	adds, err = c.takeAdds(ctx)
	return took, adds, err
}

// awaitRunning waits until a number of a group's pods run. "kubectl wait" would add its own delay for each pod.
func (c *realCluster) awaitRunning(ctx context.Context, group string, count int) error {
	ctx, cancel := context.WithTimeout(ctx, podStartTimeout)
	defer cancel()
	watch := c.command(ctx, "watch", group)
	watch.Stderr = os.Stderr
	out, err := watch.StdoutPipe()
	if err != nil {
		return err
	}
	if err := watch.Start(); err != nil {
		return err
	}
	running := map[string]bool{}
	names := bufio.NewScanner(out)
	for len(running) < count && names.Scan() {
		running[names.Text()] = true
	}
	cancel()
	ended := watch.Wait()
	if len(running) < count {
		return errors.Join(fmt.Errorf("only %d of the %d pods of group %s run", len(running), count, group), ended)
	}
	return nil
}

// takeAdds returns the times of the successful ADDs since its last call, and prints those that have failed.
func (c *realCluster) takeAdds(ctx context.Context) (calls, error) {
	log, err := c.run(ctx, "adds")
	if err != nil {
		return nil, err
	}
	adds := calls{}
	for line := range strings.Lines(log) {
		var sandbox string
		var status int
		var took time.Duration
		if _, err := fmt.Sscan(line, &sandbox, &status, &took); err != nil {
			return nil, fmt.Errorf("the log of ADDs has the line %q: %w", line, err)
		}
		if status != 0 {
			progress("an ADD has failed after %v, and kubelet has repeated it", took)
			continue
		}
		adds[sandbox] = took
	}
	return adds, nil
}
