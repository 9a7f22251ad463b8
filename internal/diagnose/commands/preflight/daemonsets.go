// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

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
		mountedAt(c.multus(), flagValue(c.multus(), "--cni-bin-dir"), "/host/opt/cni/bin", "/opt/cni/bin"),
		mountedAt(c.ovnkubeNode(), "/opt/cni/bin", "/cni-bin-dir"),
		mountedAt(c.kubeOVNNode(), "/opt/cni/bin"),
	)
}

// kubeletDir prefers DaemonSets that can't work with a wrong directory, such as CSI drivers.
func (c Cluster) kubeletDir() directory {
	return cmp.Or(c.kubeletDirOfDrivers(), mountedAt(c.multus(), defaultKubeletDir), mountedAt(c.ovnkubeNode(), defaultKubeletDir))
}

func (c Cluster) kubeletDirOfDrivers() directory {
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
	return directory{}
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

// mountedAt returns the host's directory that a container of a DaemonSet, which may be nil, has at one of the paths.
func mountedAt(ds *appsv1.DaemonSet, paths ...string) directory {
	if ds == nil {
		return directory{}
	}
	dir := hostPathAt(ds.Spec.Template.Spec, paths...)
	if dir == "" {
		return directory{}
	}
	return directory{path: dir, mountedBy: nameOf(ds)}
}

// hostPathAt returns the host's directory that a container of a pod has at one of the paths, or "".
func hostPathAt(pod corev1.PodSpec, paths ...string) string {
	for _, container := range slices.Concat(pod.Containers, pod.InitContainers) {
		for _, mount := range container.VolumeMounts {
			host := volumeOf(pod, mount).HostPath
			if host != nil && slices.Contains(paths, path.Clean(mount.MountPath)) {
				return path.Join(host.Path, mount.SubPath)
			}
		}
	}
	return ""
}

func volumeOf(pod corev1.PodSpec, mount corev1.VolumeMount) corev1.VolumeSource {
	for _, volume := range pod.Volumes {
		if volume.Name == mount.Name {
			return volume.VolumeSource
		}
	}
	return corev1.VolumeSource{}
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
		value = cmp.Or(lastValue(slices.Concat(container.Command, container.Args), name), value)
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

// isEnabled reports whether arguments turn a boolean flag on. Its last value counts, and it takes one only after "=".
func isEnabled(args []string, flag string) (enabled bool) {
	for _, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		if name == flag {
			parsed, err := strconv.ParseBool(value)
			enabled = !hasValue || err == nil && parsed
		}
	}
	return enabled
}

// hasDatabases reports whether the pods of ovnkube-node have a northbound database of their own.
func hasDatabases(ovnkube *appsv1.DaemonSet) bool {
	return slices.ContainsFunc(containers(ovnkube), func(c corev1.Container) bool {
		return c.Name == "nb-ovsdb" || c.Name == "nbdb"
	})
}

func nameOf(ds *appsv1.DaemonSet) string {
	return "DaemonSet " + ds.Namespace + "/" + ds.Name
}
