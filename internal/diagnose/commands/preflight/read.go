// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package preflight finds out how to install on a cluster. Read asks the Kubernetes API, and changes nothing.
// Analyze, which is pure, concludes.
package preflight

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// Cluster is what was read of a cluster. Each error says why the field before it is not known.
type Cluster struct {
	// Version is that of the API server.
	Version string

	ID    string
	IDErr error

	OVNKubernetes    installation.OVNKubernetes
	OVNKubernetesErr error

	// DPUNodes counts the DPUs and their hosts.
	DPUNodes    int
	DPUNodesErr error

	// DaemonSets are those that an administrator has installed.
	DaemonSets    []appsv1.DaemonSet
	DaemonSetsErr error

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
}

// Read reads what the user's rights allow. It fails only if the API doesn't answer.
func Read(ctx context.Context, config *rest.Config, o Options) (Cluster, error) {
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return Cluster{}, err
	}
	installed, err := installation.NewCluster(config, o.Namespace, slog.New(slog.DiscardHandler))
	if err != nil {
		return Cluster{}, err
	}
	version, err := client.ServerVersion()
	if err != nil {
		return Cluster{}, fmt.Errorf("ask the Kubernetes API for its version: %w", err)
	}
	c := Cluster{Version: version.GitVersion}
	c.ID, c.IDErr = clusterID(ctx, client)
	c.OVNKubernetes, c.OVNKubernetesErr = installed.OVNKubernetes(ctx, 0)
	c.DPUNodes, c.DPUNodesErr = countDPUNodes(ctx, client)
	c.DaemonSets, c.DaemonSetsErr = daemonSets(ctx, client, o.Namespace)
	_, err = client.Discovery().ServerResourcesForGroupVersion("kubeovn.io/v1")
	c.ServesKubeOVN = err == nil
	if node := c.kubeOVNNode(); node != nil {
		c.KubeOVNController, c.KubeOVNControllerErr = readKubeOVNController(ctx, client, node.Namespace)
	}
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
	return c, ctx.Err()
}

func clusterID(ctx context.Context, client kubernetes.Interface) (string, error) {
	system, err := client.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	return string(system.UID), nil
}

func countDPUNodes(ctx context.Context, client kubernetes.Interface) (int, error) {
	names := map[string]bool{}
	for _, label := range installation.DPULabels {
		list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: label})
		if err != nil {
			return 0, err
		}
		for _, node := range list.Items {
			names[node.Name] = true
		}
	}
	return len(names), nil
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

// The API doesn't say which directories a node uses. DaemonSets that mount them do. The names below are
// those of OVN-Kubernetes' and Kube-OVN's charts, of OpenShift's network operator, and of the manifests of Multus and RKE2.

// directory is a directory of the nodes. The zero value stands for one that wasn't found.
type directory struct {
	path      string
	mountedBy string // a DaemonSet
}

// labelled returns the first DaemonSet whose pods have a label with one of the values; nil if there is none.
func (c Cluster) labelled(label string, values ...string) *appsv1.DaemonSet {
	for i, ds := range c.DaemonSets {
		if slices.Contains(values, ds.Spec.Template.Labels[label]) {
			return &c.DaemonSets[i]
		}
	}
	return nil
}

func (c Cluster) ovnkubeNode() *appsv1.DaemonSet {
	return c.labelled("app", "ovnkube-node")
}

func (c Cluster) multus() *appsv1.DaemonSet {
	return cmp.Or(c.labelled("app", "multus", "rke2-multus"), c.labelled("app.kubernetes.io/name", "multus", "multus-cni"))
}

// nodeDaemons returns our own DaemonSet.
func (c Cluster) nodeDaemons() *appsv1.DaemonSet {
	return c.labelled("app.kubernetes.io/name", nodeDaemonSet)
}

// cniBinDir prefers Multus' directory: it is Multus that calls the plugin.
func (c Cluster) cniBinDir() directory {
	return cmp.Or(
		mountedAt(c.multus(), "/host/opt/cni/bin", "/opt/cni/bin"),
		mountedAt(c.ovnkubeNode(), "/opt/cni/bin", "/cni-bin-dir"),
		mountedAt(c.kubeOVNNode(), "/opt/cni/bin"),
	)
}

// kubeletDir prefers DaemonSets that can't work with a wrong directory, such as CSI drivers.
func (c Cluster) kubeletDir() directory {
	for _, ds := range c.DaemonSets {
		if ds.Name == nodeDaemonSet {
			continue // it may have the wrong one
		}
		for _, volume := range ds.Spec.Template.Spec.Volumes {
			if volume.HostPath == nil {
				continue
			}
			dir := path.Clean(volume.HostPath.Path)
			if base := path.Base(dir); base == "plugins_registry" || base == "pod-resources" {
				return directory{path: path.Dir(dir), mountedBy: nameOf(&ds)}
			}
		}
	}
	return cmp.Or(mountedAt(c.multus(), defaultKubeletDir), mountedAt(c.ovnkubeNode(), defaultKubeletDir))
}

func (c Cluster) ovsRunDir() directory {
	return mountedAt(cmp.Or(c.ovnkubeNode(), c.kubeOVNNode()), "/var/run/openvswitch", "/run/openvswitch")
}

func (c Cluster) ovnRunDir() directory {
	return mountedAt(c.ovnkubeNode(), "/var/run/ovn", "/run/ovn")
}

// containers returns all containers of a DaemonSet, which may be nil.
func containers(ds *appsv1.DaemonSet) []corev1.Container {
	if ds == nil {
		return nil
	}
	return slices.Concat(ds.Spec.Template.Spec.Containers, ds.Spec.Template.Spec.InitContainers)
}

// mountedAt returns the host's directory that a container has at one of the paths.
func mountedAt(ds *appsv1.DaemonSet, paths ...string) directory {
	for _, container := range containers(ds) {
		for _, mount := range container.VolumeMounts {
			if !slices.Contains(paths, path.Clean(mount.MountPath)) {
				continue
			}
			for _, volume := range ds.Spec.Template.Spec.Volumes {
				if volume.Name == mount.Name && volume.HostPath != nil {
					return directory{path: path.Join(volume.HostPath.Path, mount.SubPath), mountedBy: nameOf(ds)}
				}
			}
		}
	}
	return directory{}
}

// env returns the value of an environment variable in the first container that has it.
func env(ds *appsv1.DaemonSet, name string) string {
	for _, container := range containers(ds) {
		for _, variable := range container.Env {
			if variable.Name == name {
				return variable.Value
			}
		}
	}
	return ""
}

// flagValue returns the last value that the containers' arguments give a flag.
func flagValue(ds *appsv1.DaemonSet, name string) (value string) {
	for _, container := range containers(ds) {
		value = cmp.Or(lastValue(container.Args, name), value)
	}
	return value
}

// lastValue returns the last value that arguments give a flag.
func lastValue(args []string, name string) (value string) {
	for i, arg := range args {
		if rest, ok := strings.CutPrefix(arg, name+"="); ok {
			value = rest
		}
		if i > 0 && args[i-1] == name {
			value = arg
		}
	}
	return value
}

// hasDatabases reports whether the pods of ovnkube-node have a northbound database of their own.
func hasDatabases(ovnkube *appsv1.DaemonSet) bool {
	return slices.ContainsFunc(containers(ovnkube), func(c corev1.Container) bool {
		return c.Name == "nb-ovsdb" || c.Name == "nbdb"
	})
}

// isThick reports whether Multus runs as a daemon.
func isThick(multus *appsv1.DaemonSet) bool {
	return slices.ContainsFunc(containers(multus), func(c corev1.Container) bool {
		command := strings.Join(slices.Concat(c.Command, c.Args), " ")
		return strings.Contains(command, "multus-daemon") || strings.Contains(c.Image, "thick")
	})
}

func nameOf(ds *appsv1.DaemonSet) string {
	return "DaemonSet " + ds.Namespace + "/" + ds.Name
}
