// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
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
	metrics.log = log
	return metrics.runFromStart(ctx, func(ctx context.Context, started func(readiness)) error {
		defer answerAsStandby(cli.OptionalDaemonSocket("crd"), metrics.dependencies, log)()
		if err := cluster.EnsureGrantCRD(ctx); err != nil {
			return err
		}
		started(func(context.Context) error { return nil })
		<-ctx.Done()
		return nil
	})
}
