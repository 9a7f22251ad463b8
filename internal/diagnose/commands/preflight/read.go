// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package preflight finds out how to install on a cluster. Read asks the Kubernetes API, also by dry runs of our
// pods, and changes nothing. Analyze, which is pure, concludes. Repeat makes some of the checks for the command health.
package preflight

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Cluster is what was read of a cluster. Each error says why the field before it is not known.
type Cluster struct {
	// Version is that of the API server.
	Version string

	ID    string
	IDErr error

	OVNKubernetes    installation.OVNKubernetes
	OVNKubernetesErr error

	// AnnotationKey is the pod annotation that an installation beside OVN-Kubernetes uses or would choose.
	AnnotationKey    podnet.AnnotationKey
	AnnotationKeyErr error

	// AttachedPods are read only if there are node daemons.
	AttachedPods    []AttachedPod
	AttachedPodsErr error

	// Release is read only if Helm has installed node daemons that don't update network-status.
	Release    *Release
	ReleaseErr error

	// Nodes counts the nodes that get a node daemon. It is 0 if they can't be listed.
	Nodes int

	// DPUNodes counts the DPUs and their hosts.
	DPUNodes    int
	DPUNodesErr error

	// DaemonSets are those that an administrator has installed.
	DaemonSets    []appsv1.DaemonSet
	DaemonSetsErr error

	// Multus has the settings of Multus' DaemonSet, if there is one.
	Multus    MultusSettings
	MultusErr error
	// MultusRestartErr says why its pods may be running with other settings.
	MultusRestartErr error

	// ServesKubeOVN says that the API has Kube-OVN's resources, which every user may find out.
	ServesKubeOVN bool
	// KubeOVNController has the containers of Kube-OVN's controller.
	KubeOVNController    []corev1.Container
	KubeOVNControllerErr error

	// CNIResources are the resources and subresources that the API serves for NADs, policies and QoS.
	CNIResources    []string
	CNIResourcesErr error

	// MutatesByPolicy says that the API serves MutatingAdmissionPolicy.
	MutatesByPolicy    bool
	MutatesByPolicyErr error

	NADs    []NAD
	NADsErr error

	// Databases are the servers of OVN-Kubernetes' central databases.
	Databases    []discoveryv1.EndpointSlice
	DatabasesErr error

	// PullSecretErr is nil if Options name no pull secret, or it exists.
	PullSecretErr error

	// Admission is nil if no form fits.
	Admission *Admission
}

// Read reads what the user's rights allow. It fails only if the API doesn't answer.
func Read(ctx context.Context, config *rest.Config, o Options) (Cluster, error) {
	config = rest.CopyConfig(config)
	config.WarningHandler = rest.NoWarnings{} // They would be about the changed pods of the dry runs.
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return Cluster{}, err
	}
	installed, err := installation.NewCluster(config, o.Namespace, slog.New(slog.DiscardHandler))
	if err != nil {
		return Cluster{}, err
	}
	version, err := serverVersion(ctx, client)
	if err != nil {
		return Cluster{}, fmt.Errorf("ask the Kubernetes API for its version: %w", err)
	}
	c := Cluster{Version: version}
	c.ID, c.IDErr = clusterID(ctx, client)
	c.OVNKubernetes, c.OVNKubernetesErr = installed.OVNKubernetes(ctx, 0)
	c.Nodes, c.DPUNodes, c.DPUNodesErr = countNodes(ctx, config)
	c.readDaemonSets(ctx, client, o.Namespace)
	_, err = client.Discovery().ServerResourcesForGroupVersion("kubeovn.io/v1")
	c.ServesKubeOVN = err == nil
	c.CNIResources, c.CNIResourcesErr = cniResources(client)
	admission, err := servedResources(client, "admissionregistration.k8s.io/v1", "admissionregistration.k8s.io/v1beta1")
	c.MutatesByPolicy = slices.Contains(admission, "mutatingadmissionpolicies")
	c.MutatesByPolicyErr = err
	c.NADs, c.NADsErr = readNADs(ctx, config)
	if ovnkube := c.ovnkubeNode(); ovnkube != nil && c.OVNKubernetes.Zones == installation.SingleZone {
		c.Databases, c.DatabasesErr = databases(ctx, client, ovnkube.Namespace)
	}
	if o.PullSecret != "" {
		_, c.PullSecretErr = client.CoreV1().Secrets(o.Namespace).Get(ctx, o.PullSecret, metav1.GetOptions{})
	}
	if form := c.form(); form == installation.Beside || form == installation.Interconnect {
		c.AnnotationKey, c.AnnotationKeyErr = installed.ExpectedAnnotationKey(ctx)
	}
	if c.nodeDaemons() != nil {
		c.AttachedPods, c.AttachedPodsErr = readAttachedPods(ctx, client)
	}
	if c.mayHaveOldNetworkStatusDefault() {
		c.Release, c.ReleaseErr = readRelease(ctx, client, c.nodeDaemons())
	}
	if c.Admission, err = c.readAdmission(ctx, client, o); err != nil {
		return Cluster{}, err
	}
	return c, ctx.Err()
}

// readDaemonSets reads the DaemonSets, and the settings of the programs that they run.
func (c *Cluster) readDaemonSets(ctx context.Context, client kubernetes.Interface, namespace string) {
	c.DaemonSets, c.DaemonSetsErr = daemonSets(ctx, client, namespace)
	if multus := c.multus(); multus != nil {
		var changed time.Time
		c.Multus, c.MultusErr = readMultusSettings(multus, func(name string) (*corev1.ConfigMap, error) {
			configMap, err := client.CoreV1().ConfigMaps(multus.Namespace).Get(ctx, name, metav1.GetOptions{})
			if err == nil && lastChangeOfData(configMap).After(changed) {
				changed = lastChangeOfData(configMap)
			}
			return configMap, err
		})
		c.MultusRestartErr = checkMultusRestarted(ctx, client, multus, changed)
	}
	if node := c.kubeOVNNode(); node != nil {
		c.KubeOVNController, c.KubeOVNControllerErr = readKubeOVNController(ctx, client, node.Namespace)
	}
}

func clusterID(ctx context.Context, client kubernetes.Interface) (string, error) {
	system, err := client.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	return string(system.UID), nil
}

// countNodes returns how many nodes get a node daemon, and how many are DPUs or their hosts.
func countNodes(ctx context.Context, config *rest.Config) (served, dpus int, err error) {
	client, err := metadata.NewForConfig(config)
	if err != nil {
		return 0, 0, err
	}
	list, err := client.Resource(corev1.SchemeGroupVersion.WithResource("nodes")).List(ctx, metav1.ListOptions{})
	if err != nil {
		return 0, 0, err
	}
	for _, node := range list.Items {
		switch {
		case installation.IsDPUNode(node.Labels):
			dpus++
		case node.Labels[corev1.LabelOSStable] == "linux":
			served++
		}
	}
	return served, dpus, nil
}

// daemonSets leaves out what a tenant could have made, to choose the host directories of our daemons. A tenant's
// DaemonSet can name any of these, but then gets no pods.
func daemonSets(ctx context.Context, client kubernetes.Interface, namespace string) ([]appsv1.DaemonSet, error) {
	list, err := client.AppsV1().DaemonSets(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var system, others []appsv1.DaemonSet
	for _, ds := range list.Items {
		mountsHost := slices.ContainsFunc(ds.Spec.Template.Spec.Volumes, func(v corev1.Volume) bool { return v.HostPath != nil })
		hasPods := ds.Status.ObservedGeneration == ds.Generation && ds.Status.UpdatedNumberScheduled > 0
		switch {
		case ds.Namespace == namespace || installation.IsSystemNamespace(ds.Namespace):
			system = append(system, ds)
		case mountsHost && hasPods:
			others = append(others, ds)
		}
	}
	return append(system, others...), nil
}

func databases(ctx context.Context, client kubernetes.Interface, namespace string) ([]discoveryv1.EndpointSlice, error) {
	list, err := client.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=ovnkube-db"})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

func cniResources(client kubernetes.Interface) ([]string, error) {
	return servedResources(client, "k8s.cni.cncf.io/v1", "k8s.cni.cncf.io/v1beta1", "k8s.cni.cncf.io/v1beta2", "k8s.ovn.org/v1alpha1")
}

func servedResources(client kubernetes.Interface, versions ...string) ([]string, error) {
	var names []string
	for _, version := range versions {
		list, err := client.Discovery().ServerResourcesForGroupVersion(version)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, resource := range list.APIResources {
			names = append(names, resource.Name)
		}
	}
	return names, nil
}
