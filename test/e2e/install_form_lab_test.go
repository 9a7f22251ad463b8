//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// recordedByOVNKubernetes is the folder with what a real OVN-Kubernetes has written.
const recordedByOVNKubernetes = "../../internal/installation/testdata/"

// TestOwnAnnotation attaches a pod in a new installation beside OVN-Kubernetes. Nothing may write that one's
// annotation, or believe an entry there.
func TestOwnAnnotation(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{Form: "interconnect", ControllerArgs: []string{"--zone=node1", "--networks=false"}})
	before := w.snapshot(0)
	recorded, err := os.ReadFile(recordedByOVNKubernetes + "annotation-pr6666.json")
	w.must(err)
	theirs := strings.ReplaceAll(string(recorded), "shop/lan", "default/lan")
	pod, netns := w.newPod("web", 0)
	w.must(w.ChangePod("default", "web", func(p *corev1.Pod) { p.Annotations = map[string]string{podnet.Annotation: theirs} }))
	addr := w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)).IPs[0].Address.IP.String()

	w.must(w.ChangePod("default", "web", func(p *corev1.Pod) { delete(p.Annotations, podnet.OwnAnnotation) }))
	w.eventually(func() string {
		now, err := w.GetPod("default", "web")
		w.must(err)
		if !strings.Contains(now.Annotations[podnet.OwnAnnotation], addr) {
			return fmt.Sprintf("the entry is not restored: %v", now.Annotations)
		}
		return ""
	})
	w.waitForPing(netns, w.Lab.Phys.Gateway.String())
	w.eventually(func() string {
		for _, command := range [][]string{
			{"status"},
			{"trace", "pod", "web", "--controller-socket", w.ControllerSocket(0), "--node-socket", w.CNISocket(0)},
		} {
			if out, err := w.runProduct(command...); err != nil || !strings.Contains(out, addr) {
				return fmt.Sprintf("%s: %v, want address %s:\n%s", command[0], err, addr, out)
			}
		}
		return ""
	})

	w.callCNI(0, w.Attach("DEL", pod, w.lan, netns))
	w.waitForCleanup(0, before)
	now, err := w.GetPod("default", "web")
	w.must(err)
	if len(now.Annotations) != 1 || now.Annotations[podnet.Annotation] != theirs {
		t.Errorf("annotations %v, want OVN-Kubernetes' alone, unchanged", now.Annotations)
	}
}

// TestWrongForm starts each command of the wrong forms on a cluster that has OVN-Kubernetes.
func TestWrongForm(t *testing.T) {
	t.Parallel()
	w := kubeWorld{world: &world{t: t}, api: kube.New(t, kube.Options{})}
	recorded, err := os.ReadFile(recordedByOVNKubernetes + "node-annotations-master.json")
	w.must(err)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node1"}}
	w.must(json.Unmarshal(recorded, &node.Annotations))
	_, err = w.api.Client.CoreV1().Nodes().Create(t.Context(), node, metav1.CreateOptions{})
	w.must(err)
	dir := t.TempDir()
	for _, form := range []string{"in-place", "beside-ovn-kubernetes"} {
		for _, command := range [][]string{
			{"install", "--cni-bin-dir", dir},
			{"node", "--state-dir", dir, "--cni-socket", dir + "/cni.sock"},
			{"controller"},
		} {
			out, err := w.runProduct(append(command, "--form", form)...)
			if err == nil || !strings.Contains(out, "install the form interconnect") {
				t.Errorf("%s of %s: %v, want an error that names the form interconnect:\n%s", command[0], form, err, out)
			}
		}
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("left on the node: %v, %v", files, err)
	}
	if served, err := w.api.Client.ServerResourcesForGroupVersion("k8s.ovn.org/v1"); err == nil {
		t.Errorf("CRDs were created: %v", served)
	}
}

// TestForeignPluginStays installs the CNI plugin over itself, and over programs of others.
func TestForeignPluginStays(t *testing.T) {
	t.Parallel()
	w := &world{t: t}
	dir := t.TempDir()
	install := func() ([]byte, error) {
		return shipped.Command(t.Context(), w.binary("ovn-dhcp-ipam"), "install", "--cni-bin-dir", dir).CombinedOutput()
	}
	for range 2 {
		if out, err := install(); err != nil {
			t.Fatalf("install: %v: %s", err, out)
		}
	}
	second := filepath.Join(dir, "ovn-dhcp")
	w.must(os.Truncate(second, 0))
	if out, err := install(); err != nil || bytes.Contains(out, []byte("second name")) {
		t.Errorf("install over a damaged plugin: %v: %s", err, out)
	}
	const script = "#!/bin/sh\n"
	w.must(os.WriteFile(second, []byte(script), 0o755))
	if out, err := install(); err != nil || !bytes.Contains(out, []byte("second name")) {
		t.Errorf("install beside another ovn-dhcp: %v: %s", err, out)
	}
	if now, err := os.ReadFile(second); err != nil || string(now) != script {
		t.Errorf("ovn-dhcp was replaced (%v)", err)
	}
	plugin := filepath.Join(dir, "ovn-k8s-cni-overlay")
	for _, name := range []string{"go", "sleep"} { // with and without Go's build information
		path, err := exec.LookPath(name)
		w.must(err)
		theirs, err := os.ReadFile(path)
		w.must(err)
		w.must(os.WriteFile(plugin, theirs, 0o755))
		if out, err := install(); err == nil || !bytes.Contains(out, []byte("is not our CNI plugin")) {
			t.Errorf("install over %s: %v: %s", name, err, out)
		}
		if now, err := os.ReadFile(plugin); err != nil || !bytes.Equal(now, theirs) {
			t.Errorf("%s was replaced (%v)", name, err)
		}
	}
}
