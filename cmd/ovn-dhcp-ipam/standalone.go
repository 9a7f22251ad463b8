// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
)

// runStandalone runs both daemons in one process, for a host without Kubernetes.
func runStandalone(ctx context.Context, args []string) error {
	run, metrics, err := newStandalone(args)
	if err != nil {
		return err
	}
	return metrics.run(ctx, run)
}

// newStandalone creates both daemons, and returns a function that runs them.
func newStandalone(args []string) (run func(context.Context) error, metrics *metricsServer, err error) {
	flags := newFlags("standalone", "Run the node daemon and the controller in one process, using a directory of manifests instead of Kubernetes.")
	flags.addSource(false)
	nodeConfig, controllerConfig := addNodeFlags(flags), addControllerFlags(flags)
	metrics = flags.addMetrics()
	log, err := flags.parse(args)
	if err != nil {
		return nil, nil, err
	}
	if flags.objects == "" {
		return nil, nil, errors.New("flag --objects: a directory of Kubernetes objects must be given")
	}
	from, err := flags.source("ovn-dhcp-ipam", log)
	if err != nil {
		return nil, nil, err
	}
	if err := completeNodeFlags(nodeConfig, flags); err != nil {
		return nil, nil, err
	}
	if err := checkControllerFlags(controllerConfig); err != nil {
		return nil, nil, err
	}
	flags.listUncheckedOnNode(nodeConfig, metrics.dependencies)
	metrics.log = log
	server, err := newServer(nodeConfig, flags, from, metrics.registry, log)
	if err != nil {
		return nil, nil, err
	}
	flags.completeController(controllerConfig, from, metrics, log)
	c, err := controller.New(*controllerConfig)
	if err != nil {
		return nil, nil, err
	}
	metrics.ready = func(ctx context.Context) error { return errors.Join(server.Ready(ctx), c.Ready()) }
	return together(server.Run, c.Run), metrics, nil
}
