// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// nodePart is the name of the part that needs a whole OVN-Kubernetes.
const nodePart = "node"

var errNoOVNKubernetes = errors.New("the ADD and the burst of pods beside ovnkube-node need OVN-Kubernetes' image and chart: run \"make bench OVN_KUBERNETES=DIR\"")

// podStarts has the times of the pods of one secondary network.
type podStarts struct {
	network    string // "" for none
	singleAdds calls
	burstAdds  calls
	bursts     times.Times
}

func newPodStarts(network string) *podStarts {
	return &podStarts{network: network, singleAdds: calls{}, burstAdds: calls{}}
}

// besideOVNKubeNode starts pods on a real node, by turns on our network and on one that ovnkube-node serves with the
// CNI dhcp plugin's daemon. Pods without a secondary network show what neither can save.
func (b *bench) besideOVNKubeNode(ctx context.Context) (err error) {
	if b.ovnKubernetes == "" {
		return errNoOVNKubernetes
	}
	progress("starting a cluster with OVN-Kubernetes")
	cluster, err := newRealCluster()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.stop()) }()
	if err := cluster.start(ctx, b.program("image/image.tar")); err != nil {
		return err
	}
	if _, err := cluster.run(ctx, "install", b.ovnKubernetes, b.program("ovn-dhcp-ipam")); err != nil {
		return err
	}
	ours, theirs, plain := newPodStarts("lan"), newPodStarts("native"), newPodStarts("")
	if err := measureSingleAdds(ctx, cluster, b.sized(11, 1), ours, theirs); err != nil {
		return err
	}
	size := b.sized(50, 2)
	if err := measurePodBursts(ctx, cluster, size, b.sized(3, 1), ours, theirs, plain); err != nil {
		return err
	}
	log, err := cluster.run(ctx, "daemon_log")
	if err != nil {
		return err
	}
	return printPodStarts(ours, theirs, plain, size, log)
}

// printPodStarts prints the part's table. The node daemon's log has the steps of our ADDs.
func printPodStarts(ours, theirs, plain *podStarts, burstSize int, log string) error {
	steps, rest, err := stepsOf(ours.singleAdds, log)
	if err != nil {
		return err
	}
	const peer = "OVN-Kubernetes"
	t := table{title: fmt.Sprintf("Pods on a real node, beside ovnkube-node with the CNI dhcp daemon; %d single pods and %d bursts each", len(ours.singleAdds), len(ours.bursts))}
	add := latency("the secondary network's ADD", ours.singleAdds.times(), peer, theirs.singleAdds.times())
	t.add(add.atMost(0.5).charted("Beside OVN-Kubernetes: ADD"))
	t.add(stepRows(slices.DeleteFunc(steps, step.tookNoTime), rest)...)
	burst := latency(fmt.Sprintf("%d pods at once, until all run", burstSize), ours.bursts, peer, theirs.bursts)
	t.add(
		burst.atMost(0.7).charted("Beside OVN-Kubernetes: burst of pods"),
		latency("  the secondary network's ADD in a burst", ours.burstAdds.times(), peer, theirs.burstAdds.times()),
		latency("  as many pods without a secondary network", plain.bursts, peer+" with one", theirs.bursts),
	)
	return t.print()
}

// measureSingleAdds starts one pod at a time, on each network by turns.
func measureSingleAdds(ctx context.Context, cluster *realCluster, samples int, all ...*podStarts) error {
	progress("one pod at a time")
	// The first pods aren't measured. They stay, so that OVN keeps their networks set up on the node.
	for _, starts := range all {
		if _, _, err := cluster.startPods(ctx, "first-"+starts.network, 1, starts.network); err != nil {
			return err
		}
	}
	var groups []string
	for sample := range samples {
		for _, starts := range all {
			group := fmt.Sprint(starts.network, sample)
			_, adds, err := cluster.startPods(ctx, group, 1, starts.network)
			if err != nil {
				return err
			}
			maps.Copy(starts.singleAdds, adds)
			groups = append(groups, group)
		}
	}
	_, err := cluster.run(ctx, "delete", strings.Join(groups, ","))
	return err
}

// measurePodBursts starts many pods at once, on each network by turns. Each round begins with another network.
func measurePodBursts(ctx context.Context, cluster *realCluster, size, rounds int, all ...*podStarts) error {
	for round := range rounds {
		for turn := range all {
			starts := all[(round+turn)%len(all)]
			group := fmt.Sprintf("burst%d-%d", round, turn)
			took, adds, err := cluster.startPods(ctx, group, size, starts.network)
			if err != nil {
				return err
			}
			progress("%d pods with the secondary network %q ran after %.1f s", size, starts.network, took.Seconds())
			starts.bursts = append(starts.bursts, took)
			maps.Copy(starts.burstAdds, adds)
			if _, err := cluster.run(ctx, "delete", group); err != nil {
				return err
			}
		}
	}
	return nil
}
