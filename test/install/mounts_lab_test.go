//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

const tokenDirectory = "/var/run/secrets/kubernetes.io/serviceaccount"

// runtimeSockets are the sockets of containerd, k3s' containerd, CRI-O and Docker.
var runtimeSockets = []string{"/run/containerd/containerd.sock", "/run/k3s/containerd/containerd.sock", "/run/crio/crio.sock", "/run/docker.sock"}

// podTemplates returns the pod templates of the workloads among the objects, by the workload's name.
func podTemplates(t *testing.T, all map[string]*unstructured.Unstructured) map[string]corev1.PodTemplateSpec {
	t.Helper()
	templates := map[string]corev1.PodTemplateSpec{}
	for _, object := range all {
		fields, found, err := unstructured.NestedMap(object.Object, "spec", "template")
		must(t, err)
		if !found {
			continue
		}
		var template corev1.PodTemplateSpec
		must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &template))
		templates[object.GetName()] = template
	}
	return templates
}

// hostPathOf returns the host's directory behind a mount; nil if the volume is of another kind.
func hostPathOf(pod corev1.PodSpec, mount corev1.VolumeMount) *corev1.HostPathVolumeSource {
	i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name })
	return pod.Volumes[i].HostPath
}

// isWithin reports whether a path is a directory or below it, on a host whose /var/run is a link to /run.
func isWithin(path, directory string) bool {
	resolve := strings.NewReplacer("/var/run/", "/run/").Replace
	return strings.HasPrefix(resolve(path+"/"), resolve(strings.TrimSuffix(directory, "/")+"/"))
}

// TestNoWorkloadMountsTooMuch checks the chart. Other tests check that the overlays and components equal it.
func TestNoWorkloadMountsTooMuch(t *testing.T) {
	t.Parallel()
	const all = " --set dhcpPlugin.enabled=true,vfio.enabled=true,services.enabled=true"
	for _, flags := range []string{
		"--set overlay=dhcp", "--set overlay=in-place" + all, "--set overlay=beside-ovn-kubernetes" + all, "--set overlay=interconnect" + all,
		"-f chart/values-k3s.yaml", "-f chart/values-openshift.yaml", "-f chart/values-ovn-kubernetes.yaml",
	} {
		templates := podTemplates(t, render(t, "chart", flags))
		if len(templates) == 0 {
			t.Errorf("%s: no workloads", flags)
		}
		for name, template := range templates {
			for _, container := range slices.Concat(template.Spec.InitContainers, template.Spec.Containers) {
				for _, mount := range container.VolumeMounts {
					if isWithin(tokenDirectory, mount.MountPath) {
						t.Errorf("%s: %s mounts %s over the service account's token", flags, name, mount.MountPath)
					}
					host := hostPathOf(template.Spec, mount)
					if host != nil && slices.ContainsFunc(runtimeSockets, func(socket string) bool { return isWithin(socket, host.Path) }) {
						t.Errorf("%s: %s has a runtime's socket in %s", flags, name, host.Path)
					}
				}
			}
		}
	}
}

// TestConfiguredPathsAreMounted checks which directories of /run a container gets for the user's values and arguments.
// Each is written as HOST or HOST:CONTAINER, followed by ",ro" if it is read-only and by "!" if the pod waits for it.
// A directory that only the sidecar gets begins with "proxy:".
func TestConfiguredPathsAreMounted(t *testing.T) {
	t.Parallel()
	const (
		node   = "ovn-dhcp-ipam-node"
		zone   = "ovn-dhcp-ipam-controller"
		dhcp   = "ovn-dhcp-ipam-dhcp"
		zones  = "--set overlay=interconnect "
		always = "/run/cni,ro /var/run/netns "
		ovs    = "/var/run/openvswitch,ro! proxy:/var/run/ovn "
		socket = "/var/run/ovn-kubernetes "
	)
	for _, c := range []struct{ flags, workload, want string }{
		{"", node, always + ovs + socket},
		{"-f chart/values-openshift.yaml", node, always + "/var/run/openvswitch,ro! proxy:/var/run/ovn-ic /var/run/ovn-dhcp"},
		{"--set paths.ovsRun=/run/sdn/ovs/", node, always + socket + "/var/run/sdn/ovs,ro! proxy:/var/run/sdn/ovn"},
		{"--set paths.ovsRun=/run", node, always + socket + "/run:/host/ovs,ro!"},
		{"--set paths.netns=/run/containerd/cri/netns", node, "/run/cni,ro /run/containerd/cri/netns " + ovs + socket},
		{"--set node.args={--ovs-db=unix:/var/run/ovs/db.sock}", node, always + socket + "/var/run/ovs proxy:/var/run/ovn"},
		{"--set node.args={--ovs-db=tcp:127.0.0.1:6640}", node, always + socket},
		{"--set node.args={--ovn-run-dir=/var/run/OVN.d/,--probe}", node, always + socket + "/var/run/openvswitch,ro! /var/run/OVN.d"},
		{zones + "--set controller.args={--nb=unix:/var/run/ovn-ic/ovnnb_db.sock}", node, always + "/var/run/openvswitch,ro! proxy:/var/run/ovn-ic /var/run/ovn-dhcp"},
		{"-f chart/values-openshift.yaml --set node.args={--max-ports=200}", node, always + "/var/run/openvswitch,ro! proxy:/var/run/ovn-ic /var/run/ovn-dhcp"},
		{zones, node, always + "/var/run/openvswitch,ro! /var/run/ovn-dhcp"},
		{zones + "--set paths.ovnRun=/var/run/ovn", node, always + ovs + "/var/run/ovn-dhcp"},
		{"--set node.args={--max-ports=150}", node, always + ovs + socket},
		{"--set node.args={--plugin-type=lan}", node, always + ovs + "/var/run/lan"},
		{"--set node.args={--cni-socket=/var/run/lan/cni.sock}", node, always + ovs + "/var/run/lan"},
		{"--set node.args={--state-dir=/var/run/state/$(NODE_NAME)}", node, always + ovs + socket + "/var/run/state"},
		{"--set node.args={--pod-resources=/var/run/kubelet.sock}", node, always + ovs + socket + "/var/run"},
		{"--set node.args={--kubeconfig=" + tokenDirectory + "/config}", node, always + ovs + socket},
		{zones, zone, "/var/run/openvswitch:/host/ovn,ro!"},
		{zones + "--set controller.args={--sb=unix:/var/run/sb/sock}", zone, "/var/run/openvswitch:/host/ovn,ro /var/run/sb,ro"},
		{zones + `--set-json controller.args=["--nb=unix:/var/run/a/nb,unix:/var/run/b/nb","--sb="]`, zone, "/var/run/openvswitch:/host/ovn,ro /var/run/a,ro /var/run/b,ro"},
		{zones + "--set controller.args={--nb=unix:/var/run/nb.sock,--sb=unix:/var/run/sb.sock}", zone, "/var/run"},
		{"--set overlay=dhcp", dhcp, "/var/run/cni /var/run/netns"},
		{"--set overlay=dhcp,node.args={--socket=/var/run/dhcp/sock}", dhcp, "/var/run/dhcp /var/run/netns"},
	} {
		pod := podTemplates(t, render(t, "chart", c.flags))[c.workload].Spec
		got := map[string]bool{}
		for _, mount := range pod.Containers[0].VolumeMounts {
			host := hostPathOf(pod, mount)
			if host != nil && isWithin(host.Path, "/run") {
				got[describeMount(host, mount)] = true
			}
		}
		if len(pod.InitContainers) > 1 {
			got["proxy:"+hostPathOf(pod, pod.InitContainers[1].VolumeMounts[0]).Path] = true
		}
		if diff := cmp.Diff(slices.Sorted(strings.FieldsSeq(c.want)), slices.Sorted(maps.Keys(got))); diff != "" {
			t.Errorf("%s: mounts of %s (-want +got):\n%s", c.flags, c.workload, diff)
		}
	}
}

// TestOVNRunDirOutsideRunIsMounted checks that the node daemon can find ovn-controller's control socket wherever the host has it.
func TestOVNRunDirOutsideRunIsMounted(t *testing.T) {
	t.Parallel()
	for directory, want := range map[string]string{
		"/opt/ovn/run": "/opt/ovn/run,ro",
		"/host/ovs":    "/opt/ovs/run:/host/ovs,ro!", // This is the container's path for paths.ovsRun.
	} {
		flags := "--set paths.ovsRun=/opt/ovs/run,node.args={--ovn-run-dir=" + directory + "}"
		pod := podTemplates(t, render(t, "chart", flags))["ovn-dhcp-ipam-node"].Spec
		var got []string
		for _, mount := range pod.Containers[0].VolumeMounts {
			if mount.MountPath == directory {
				got = append(got, describeMount(hostPathOf(pod, mount), mount))
			}
		}
		if !slices.Equal(got, []string{want}) {
			t.Errorf("%s: the mounts at that path are %q, want %q", flags, got, want)
		}
	}
}

func describeMount(host *corev1.HostPathVolumeSource, mount corev1.VolumeMount) string {
	text := host.Path
	if mount.MountPath != host.Path {
		text += ":" + mount.MountPath
	}
	if mount.ReadOnly {
		text += ",ro"
	}
	if *host.Type == corev1.HostPathDirectory {
		text += "!"
	}
	return text
}
