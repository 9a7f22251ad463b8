// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// defaultNamespace is that of the manifests.
const defaultNamespace = "ovn-dhcp-ipam"

// addInstallation adds the flags that say which cluster and installation the process is part of.
func (c *common) addInstallation() {
	c.addKubeconfig()
	c.set.StringVar((*string)(&c.form), "form", os.Getenv(installation.FormVariable), "how the cluster runs OVN, as in the chart value `form`: in-place, beside-ovn-kubernetes or interconnect. The command fails if the cluster runs OVN in another way. $INSTALLATION_FORM sets the default")
	c.set.StringVar(&c.namespace, "namespace", cmp.Or(os.Getenv("NAMESPACE"), defaultNamespace), "`namespace` of the installation; $NAMESPACE sets the default")
}

func (c *common) addKubeconfig() {
	c.set.StringVar(&c.kubeconfig, "kubeconfig", "", "kubeconfig `file` (default: use the pod's service account)")
}

// cluster returns the cluster that has the installation.
func (c *common) cluster(from source, log *slog.Logger) (*installation.Cluster, error) {
	if from.kube == nil {
		return nil, errors.New("flags --form and --objects can't be used together")
	}
	cluster, err := installation.NewCluster(from.kube.RESTConfig(), c.namespace, log)
	if err != nil {
		return nil, fmt.Errorf("create the Kubernetes client: %w", err)
	}
	return cluster, nil
}

// checkForm returns the cluster if --form fits it. node is as in installation.Cluster.CheckForm.
func (c *common) checkForm(ctx context.Context, from source, node string, log *slog.Logger) (*installation.Cluster, error) {
	cluster, err := c.cluster(from, log)
	if err != nil {
		return nil, err
	}
	return cluster, cluster.CheckForm(ctx, c.form, node)
}

// setUpController checks --form, and creates what no manifest can have: the CRDs, and the record of the annotation's key.
func (c *common) setUpController(ctx context.Context, from source, log *slog.Logger) error {
	if c.form == "" {
		return nil
	}
	cluster, err := c.checkForm(ctx, from, "", log)
	if err != nil {
		return err
	}
	if c.form != installation.Interconnect { // That form has the command crd, so that the nodes don't need the right.
		cluster.TryGrantCRD(ctx)
	}
	if c.form == installation.InPlace {
		return cluster.EnsureCRDs(ctx)
	}
	c.annotationKey, err = cluster.ChooseAnnotationKey(ctx, c.annotationKey)
	return err
}

// setUpNode checks --form, and finds out the annotation's key.
func (c *common) setUpNode(ctx context.Context, from source, node string, log *slog.Logger) error {
	if c.form == "" {
		return nil
	}
	cluster, err := c.checkForm(ctx, from, node, log)
	if err != nil {
		return err
	}
	if c.form == installation.InPlace || c.annotationKey != "" {
		return nil
	}
	c.annotationKey, err = cluster.AwaitAnnotationKey(ctx)
	return err
}

// withNodeSettings finds out the annotation's key and the cluster's ID, and then runs the node daemon with the source that it may use.
func (c *common) withNodeSettings(ctx context.Context, from source, cfg *cniserver.Config, log *slog.Logger, daemon func(context.Context, source) error) error {
	if from.kube == nil && c.form == "" {
		return daemon(ctx, from)
	}
	cluster, err := c.cluster(from, log)
	if err != nil {
		return err
	}
	// Resolve may still run while the daemon does, so it works on copies.
	node := cfg.NodeName
	start := installation.NodeStart{
		StateDir:   cfg.StateDir,
		Configured: installation.NodeSettings{Form: c.form, AnnotationKey: c.annotationKey, ClusterID: cfg.ClusterID},
		Log:        log,
	}
	start.Resolve = func(ctx context.Context) (installation.NodeSettings, error) {
		settings := start.Configured
		flags := common{form: settings.Form, namespace: c.namespace, annotationKey: settings.AnnotationKey}
		err := flags.setUpNode(ctx, from, node, log)
		settings.AnnotationKey = flags.annotationKey
		if err == nil && settings.ClusterID == "" {
			settings.ClusterID, err = cluster.ID(ctx)
		}
		return settings, err
	}
	return start.Run(ctx, func(ctx context.Context, settings installation.NodeSettings, withoutAPI error) error {
		c.annotationKey = settings.AnnotationKey
		cfg.ClusterID = settings.ClusterID
		if withoutAPI == nil {
			return daemon(ctx, from)
		}
		refusing, err := c.apiSource(kube.Config{Component: podevent.NodeComponent, Log: log, Refusal: withoutAPI})
		if err != nil {
			return err
		}
		return daemon(ctx, refusing)
	})
}
