// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// runCRD stays running after its work, so that it can be a Deployment. Unlike a Job, every tool can upgrade that in place.
func runCRD(ctx context.Context, args []string) error {
	flags := newFlags("crd", "Create or update the CRD of NetworkGrant, then keep running and answer readiness probes.")
	flags.addKubeconfig()
	metrics := flags.addMetrics()
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	client, err := kube.New(kube.Config{Kubeconfig: flags.kubeconfig, Component: "ovn-dhcp-ipam-crd", Log: log})
	if err != nil {
		return fmt.Errorf("no access to the Kubernetes API; set --kubeconfig: %w", err)
	}
	cluster, err := installation.NewCluster(client.RESTConfig(), "", log)
	if err != nil {
		return fmt.Errorf("create the Kubernetes client: %w", err)
	}
	var installed atomic.Bool
	metrics.ready = func(context.Context) error {
		if !installed.Load() {
			return errors.New("the CRD is not installed yet")
		}
		return nil
	}
	return metrics.run(ctx, func(ctx context.Context) error {
		if err := cluster.EnsureGrantCRD(ctx); err != nil {
			return err
		}
		installed.Store(true)
		<-ctx.Done()
		return nil
	})
}
