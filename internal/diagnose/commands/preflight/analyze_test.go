// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// daemonSet returns a DaemonSet with one container. Each mount is "HOST:CONTAINER".
func daemonSet(namespace, app string, container corev1.Container, mounts ...string) appsv1.DaemonSet {
	labels := map[string]string{"app": app, "app.kubernetes.io/name": app}
	pod := corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}}
	for i, mount := range mounts {
		host, inside, _ := strings.Cut(mount, ":")
		name := fmt.Sprint("v", i)
		source := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: host}}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: inside})
	}
	pod.Spec.Containers = []corev1.Container{container}
	return appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: app},
		Spec:       appsv1.DaemonSetSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: pod},
	}
}

func thinMultus(namespace, cniBin string) appsv1.DaemonSet {
	return daemonSet(namespace, "multus", corev1.Container{Name: "kube-multus", Image: "multus-cni:v4.2.4"}, cniBin+":/host/opt/cni/bin")
}

func upstreamNode() appsv1.DaemonSet {
	return daemonSet("ovn-kubernetes", "ovnkube-node", corev1.Container{Name: "nb-ovsdb", Image: "ovn-kube"},
		"/var/run/openvswitch:/var/run/ovn/", "/var/run/openvswitch:/var/run/openvswitch/", "/opt/cni/bin:/opt/cni/bin")
}

func withZones(zones installation.Zones) installation.OVNKubernetes {
	return installation.OVNKubernetes{Evidence: "a node", Zones: zones}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func TestAnalyze(t *testing.T) {
	for name, c := range map[string]struct {
		cluster Cluster
		form    installation.Form // of the command; "" for none
		want    []string
	}{
		"nothing": {
			form: installation.InPlace,
			want: []string{"Install Multus", "if it is not /opt/cni/bin, add --set paths.cniBin=DIR", "${OVN_NB_DB:?}", "${IMAGE%:*}"},
		},
		"upstream before its first node": {
			cluster: Cluster{DaemonSets: []appsv1.DaemonSet{upstreamNode(), thinMultus("kube-system", "/opt/cni/bin")}},
			form:    installation.Interconnect,
			want:    []string{"values-ovn-kubernetes.yaml", "4.2.4, thin", "paths.ovnRun=/var/run/openvswitch"},
		},
		"OpenShift": {
			cluster: Cluster{OVNKubernetes: withZones(installation.ZonePerNode), DaemonSets: []appsv1.DaemonSet{
				daemonSet("openshift-ovn-kubernetes", "ovnkube-node", corev1.Container{Name: "nbdb"}, "/var/run/ovn-ic:/run/ovn/", "/var/lib/cni/bin:/cni-bin-dir"),
				daemonSet("openshift-multus", "multus", corev1.Container{Image: "release@sha256:12", Args: []string{"exec multus-daemon"}}),
			}},
			form: installation.Interconnect,
			want: []string{"values-openshift.yaml", "paths.ovnRun=/var/run/ovn-ic", "paths.cniBin=/var/lib/cni/bin", "thick", "Multus' version", "useMultiNetworkPolicy", "k8s.ovn.org_networkqoses.yaml"},
		},
		"k3s with a CSI driver": {
			cluster: Cluster{Version: "v1.33.1+k3s1", DaemonSets: []appsv1.DaemonSet{
				daemonSet("storage", "csi", corev1.Container{}, "/data/kubelet/plugins_registry/:/registration"),
			}},
			form: installation.InPlace,
			want: []string{"values-k3s.yaml", "paths.kubelet=/data/kubelet "},
		},
		"thick Multus as it is shipped": {
			cluster: Cluster{DaemonSets: []appsv1.DaemonSet{daemonSet("kube-system", "multus", corev1.Container{
				Image:     "multus-cni:v4.2.4-thick",
				Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("50Mi")}},
			})}},
			form: installation.InPlace,
			want: []string{"4.2.4, thick", "from 50Mi to 300Mi"},
		},
		"central databases": {
			cluster: Cluster{
				OVNKubernetes: withZones(installation.SingleZone),
				DaemonSets:    []appsv1.DaemonSet{daemonSet("ovn-kubernetes", "ovnkube-node", corev1.Container{Env: []corev1.EnvVar{{Name: "OVN_SSL_ENABLE", Value: "yes"}}})},
				Databases: []discoveryv1.EndpointSlice{{
					Ports:     []discoveryv1.EndpointPort{{Name: new("north"), Port: new(int32(6641))}},
					Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"192.0.2.1"}}, {Addresses: []string{"192.0.2.2"}}},
				}},
			},
			form: installation.Beside,
			want: []string{"databases.northbound=ssl:192.0.2.1:6641,ssl:192.0.2.2:6641", "Create the Secret"},
		},
		"wrong form installed": {
			cluster: Cluster{OVNKubernetes: withZones(installation.ZonePerNode), DaemonSets: []appsv1.DaemonSet{
				daemonSet("ovn-dhcp-ipam", nodeDaemonSet, corev1.Container{Env: []corev1.EnvVar{{Name: installation.FormVariable, Value: "in-place"}}}),
			}},
			form: installation.Interconnect,
			want: []string{"its form in-place is wrong"},
		},
		"zones of several nodes": {cluster: Cluster{OVNKubernetes: withZones(installation.MultiNodeZones)}, want: []string{"Each zone needs"}},
		"no rights":              {cluster: Cluster{OVNKubernetesErr: errors.New("forbidden")}, want: []string{"forbidden"}},
		"old Kubernetes":         {cluster: Cluster{Version: "v1.29.3"}, want: []string{"1.30 or later"}},
	} {
		t.Run(name, func(t *testing.T) {
			report := Analyze(c.cluster, Options{Namespace: "ovn-dhcp-ipam"})
			contains(t, report.Text(), c.want...)
			if c.form != "" {
				contains(t, report.Command, "form="+string(c.form))
			} else if report.Command != "" {
				t.Errorf("command %q, want none", report.Command)
			}
		})
	}
}

func TestClusterTextStaysText(t *testing.T) {
	const dir = `/a b,c=d'; echo "$(echo x)`
	report := Analyze(Cluster{Version: "\x1b[2J", DaemonSets: []appsv1.DaemonSet{thinMultus("kube-system", dir)}}, Options{Namespace: "n", NB: "unix:/nb"})
	if strings.Contains(report.Text(), "\x1b") {
		t.Errorf("control character in %q", report.Text())
	}
	out, err := exec.Command("sh", "-c", `printf '%s\n' `+report.Command).Output()
	if err != nil || !slices.Contains(strings.Split(string(out), "\n"), "paths.cniBin="+dir) {
		t.Errorf("the shell's words: %v\n%s", err, out)
	}
}

func TestSplitImage(t *testing.T) {
	for image, want := range map[string][2]string{
		"r.example:5000/a:v1":      {"r.example:5000/a", "v1"},
		"r.example:5000/a":         {"r.example:5000/a", ""},
		"a":                        {"a", ""},
		"r.example/a@sha256:12":    {"r.example/a", ""},
		"r.example/a:v1@sha256:12": {"r.example/a", "v1@sha256:12"},
	} {
		if repository, tag := SplitImage(image); [2]string{repository, tag} != want {
			t.Errorf("SplitImage(%q) = %q, %q, want %q", image, repository, tag, want)
		}
	}
}
