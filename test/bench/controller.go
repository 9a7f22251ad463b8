// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// node is the node that all pods are on.
const node = "node1"

// system is the controller between the Kubernetes API and a northbound database. There is no
// ovn-northd, since it would take one processor for itself.
type system struct {
	*cluster
	nb      *northbound
	command func() *exec.Cmd // the controller
	log     string
	running *process
	// pods are the attachments that the database has to have.
	pods []attachment
	// table is filled by the measurements.
	table table
	// first has the figures at the smallest size, with which the others are compared.
	first struct {
		cost                      float64
		relabeling                time.Duration
		readdressed, readdressing time.Duration
	}
	// policies is the number of policies.
	policies int
}

// size is a number of ports, and what is measured with that many.
type size struct {
	ports   int
	measure []func(*system, context.Context) error
}

// controller measures the controller on one network that grows.
func (b *bench) controller(ctx context.Context) error {
	all := []func(*system, context.Context) error{(*system).latency, (*system).cost, (*system).restart}
	return b.growing(ctx, []size{
		{b.sized(1000, 5), all},
		{b.sized(5000, 15), all},
	})
}

// growing measures the controller at each size.
func (b *bench) growing(ctx context.Context, sizes []size) (err error) {
	progress("starting etcd, kube-apiserver and the northbound database")
	l, err := lab.Start(ctx, lab.Options{NBOnly: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	c, stop, err := newCluster(ctx, "physnet")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	s := &system{
		cluster: c, log: filepath.Join(l.Dir, "controller.log"),
		command: func() *exec.Cmd {
			return shipped.Command(context.Background(), b.program("ovn-dhcp-ipam"), "controller", "--nb", l.NB,
				"--kubeconfig", c.kubeconfig, "--leader-elect-resource-namespace", namespace)
		},
		table: table{title: "The controller: pods of the Kubernetes API on one network, a northbound database without ovn-northd"},
	}
	if err := s.measure(ctx, l.NB, sizes); err != nil {
		return err
	}
	return s.table.print()
}

// measure runs the controller, and fills the table at each size.
func (s *system) measure(ctx context.Context, endpoint string, sizes []size) (err error) {
	if s.nb, err = dialNorthbound(ctx, endpoint); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.nb.close()) }()
	if err := s.start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.running.stop()) }()
	return s.grown(ctx, sizes)
}

// samples returns the pods for a measurement that takes at most so many.
func (s *system) samples(most int) []attachment { return s.pods[:min(most, len(s.pods))] }

// start starts the controller. If that fails, running stays as it was.
func (s *system) start() error {
	p, err := start(s.command(), s.log)
	if err == nil {
		s.running = p
	}
	return err
}

// grown lets the network grow, and measures at each size.
func (s *system) grown(ctx context.Context, sizes []size) error {
	if err := s.guarded(ctx, s.join); err != nil {
		return err
	}
	for _, step := range sizes {
		progress("controller: growing to %d pods", step.ports)
		if err := s.guarded(ctx, func(ctx context.Context) error { return s.burst(ctx, step.ports) }); err != nil {
			return err
		}
		for _, measure := range step.measure {
			if err := measure(s, ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// stepTimeout limits one measurement. None takes half a minute.
const stepTimeout = 2 * time.Minute

// guarded runs do with a context that also ends with the controller, and after stepTimeout.
func (s *system) guarded(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, fmt.Errorf("not done within %v", stepTimeout))
	defer cancel()
	ctx, end := s.running.Guard(ctx)
	defer end()
	return do(ctx)
}

// join waits until the network's switch exists.
func (s *system) join(ctx context.Context) error {
	if _, err := s.nb.ports.await(ctx, localnetPort, logicalPort.exists); err != nil {
		return err
	}
	return s.nb.find(ctx, switchName)
}
