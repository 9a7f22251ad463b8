// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/services"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// servicesName names the command's Lease, and the command in requests.
const servicesName = "ovn-dhcp-ipam-services"

func runServices(ctx context.Context, args []string) error {
	flags := newFlags("services", "Run the daemon that writes EndpointSlices for Services on DHCP networks.")
	flags.set.StringVar(&flags.pluginType, "plugin-type", "", "CNI plugin `type` of the networks (default: ovn-dhcp if --form is beside-ovn-kubernetes or interconnect, otherwise ovn-k8s-cni-overlay)")
	flags.addAnnotationKey()
	flags.addInstallation()
	var cfg services.Config
	flags.addStaticRanges(&cfg.StaticRanges)
	metrics := flags.addMetrics()
	election := kube.Election{Name: servicesName}
	flags.set.DurationVar(&election.Duration, "leader-elect-lease-duration", 15*time.Second, "how long to wait before replacing an unresponsive leader")
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	if flags.pluginType == "" && (flags.form == installation.Beside || flags.form == installation.Interconnect) {
		flags.pluginType = installation.BesidePluginType
	}
	client, err := kube.New(kube.Config{Kubeconfig: flags.kubeconfig, Component: servicesName, Log: log})
	if err != nil {
		return fmt.Errorf("no access to the Kubernetes API; set --kubeconfig: %w", err)
	}
	election.Namespace = flags.namespace
	if election.Identity, err = newIdentity(); err != nil {
		return err
	}
	metrics.log = log
	return metrics.runFromStart(ctx, func(ctx context.Context, started func(readiness)) error {
		defer answerAsStandby(cli.OptionalDaemonSocket("services"), metrics.dependencies, log)()
		if err := flags.setUpNode(ctx, source{kube: client}, "", log); err != nil {
			return err
		}
		cfg.Kubernetes, cfg.Log = client.RESTConfig(), log
		cfg.PluginType, cfg.AnnotationKey = flags.pluginType, flags.annotationKey
		cfg.Metrics = metrics.registry
		writer, err := services.New(cfg)
		if err != nil {
			return err
		}
		started(func(context.Context) error { return writer.Ready() })
		return client.Lead(ctx, election, writer.Run)
	})
}
