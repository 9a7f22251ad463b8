// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

func nodeDaemonPod(node, cniBin string) *corev1.Pod {
	ds := daemonSet("ovn-dhcp-ipam", nodeDaemonSet, corev1.Container{}, cniBin+":/host/opt/cni/bin", "/var/lib/kubelet/pod-resources:/var/lib/kubelet/pod-resources")
	pod := &corev1.Pod{Spec: ds.Spec.Template.Spec}
	pod.Spec.NodeName = node
	return pod
}

// withReport gives a pod the termination message that the command install writes about a directory with some files.
func withReport(t *testing.T, pod *corev1.Pod, files ...string) *corev1.Pod {
	t.Helper()
	folder := t.TempDir()
	message := filepath.Join(t.TempDir(), "termination-log")
	errs := []error{os.WriteFile(message, nil, 0o600)}
	for _, name := range append(files, "ovn-dhcp", "ovn-k8s-cni-overlay") {
		errs = append(errs, os.WriteFile(filepath.Join(folder, name), nil, 0o600))
	}
	errs = append(errs, installation.ReportPluginDirectory(folder, message))
	content, err := os.ReadFile(message)
	if err := errors.Join(append(errs, err)...); err != nil {
		t.Fatal(err)
	}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: string(content)}}}}
	return pod
}

func TestMisplacedPlugins(t *testing.T) {
	on := func(cniBin string) *corev1.Pod { return nodeDaemonPod("n1", cniBin) }
	settings := map[string]string{"daemon-config.json": "{}"}
	k3s := Cluster{Version: "v1.33.1+k3s1"}
	for name, c := range map[string]struct {
		cluster Cluster
		pod     *corev1.Pod
		// want is nil if the directory is right. Its evidence isn't compared.
		want *assess.MisplacedPlugin
	}{
		"thick, right":    {clusterWithMultus(thickMultus(k3sCNIBinDir), settings), on(k3sCNIBinDir + "/"), nil},
		"thick, wrong":    {clusterWithMultus(thickMultus(k3sCNIBinDir), nil), on(defaultCNIBinDir), &assess.MisplacedPlugin{RightDir: k3sCNIBinDir, Lookup: assess.LookupFails}},
		"thin, default":   {clusterWithMultus(thinWithArgs("/srv/cni"), nil), on(defaultCNIBinDir), &assess.MisplacedPlugin{RightDir: "/srv/cni", Lookup: assess.LookupSucceeds}},
		"thin, wrong":     {clusterWithMultus(thinWithArgs("/srv/cni"), nil), on("/srv/typo"), &assess.MisplacedPlugin{RightDir: "/srv/cni"}},
		"thin, binDir":    {clusterWithMultus(thinWithArgs("/srv/cni", "--additional-bin-dir=/srv/more"), nil), withReport(t, on("/srv/more")), nil},
		"k3s, default":    {k3s, on(defaultCNIBinDir), &assess.MisplacedPlugin{RightDir: k3sCNIBinDir}},
		"k3s, --data-dir": {k3s, withReport(t, on("/data/k3s/data/cni"), "multus"), nil},
		"no other plugin": {Cluster{}, withReport(t, on("/srv/typo")), &assess.MisplacedPlugin{}},
		"other plugins":   {Cluster{}, withReport(t, on("/srv/cni"), "multus"), nil},
	} {
		p := c.cluster.prerequisites([]*corev1.Pod{c.pod})
		got := p.MisplacedPlugins["n1"]
		if (got == nil) != (c.want == nil) || got != nil && (got.RightDir != c.want.RightDir || got.Lookup != c.want.Lookup) || len(p.Unchecked) > 0 {
			t.Errorf("%s: got %+v, want %+v; not checked: %q", name, got, c.want, p.Unchecked)
		}
	}

	newNode := withReport(t, nodeDaemonPod("n2", "/srv/cni"))
	if got := (Cluster{}).misplacedPlugins([]*corev1.Pod{withReport(t, on("/srv/cni"), "multus"), newNode}); len(got) > 0 {
		t.Errorf("a node on which our pod was the first to start: %v", got)
	}
	contains(t, strings.Join(Cluster{}.prerequisites([]*corev1.Pod{on("/srv/cni")}).Unchecked, "\n"), "paths.cniBin")
}

func TestRepeatedWarnings(t *testing.T) {
	warnings := func(setting, kubelet string) string {
		driver := daemonSet("storage", "csi", corev1.Container{}, kubelet+"/plugins_registry:/registration")
		c := Cluster{DaemonSets: []appsv1.DaemonSet{kubeOVNNode("kube-system"), driver}, KubeOVNController: []corev1.Container{{Args: []string{setting}}}}
		return strings.Join(c.prerequisites([]*corev1.Pod{nodeDaemonPod("n1", defaultCNIBinDir)}).Warnings, "\n")
	}
	contains(t, warnings("--enable-external-vpc=false", "/data/kubelet"), "--enable-external-vpc=true", "paths.kubelet", "/data/kubelet")
	if got := warnings("--enable-external-vpc", defaultKubeletDir); got != "" {
		t.Errorf("warnings about right settings: %s", got)
	}
}
