//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// A pluginHost is a node on which the containers install and restore-plugin have started. Its directory of CNI plugins belongs
// to another user than root, as with Kubespray.
type pluginHost struct {
	*host
	pod      corev1.PodSpec
	sidecar  *daemon
	original []byte
}

func newPluginHost(t *testing.T, form string) *pluginHost {
	t.Helper()
	h := &pluginHost{host: newHost(t, commands(t))}
	h.pod = podTemplates(t, render(t, "chart", "--set form="+form))["ovn-dhcp-ipam-node"].Spec
	var err error
	h.original, err = os.ReadFile(filepath.Join(h.bin, "ovn-k8s-cni-overlay"))
	must(t, err)
	h.shell("mkdir -p opt/cni/bin; chown 999:0 opt/cni/bin")
	h.install()
	h.startSidecar()
	return h
}

func (h *pluginHost) install() {
	h.run(h.pod, h.pod.InitContainers[0], productCommand(h.pod.InitContainers[0])...)
}

func (h *pluginHost) startSidecar() {
	sidecar := h.pod
	sidecar.Containers = h.pod.Containers[1:]
	h.sidecar = h.start(sidecar, productCommand(sidecar.Containers[0])...)
}

func (h *pluginHost) path(name string) string { return filepath.Join(h.root, "opt/cni/bin", name) }

// has returns a check that a plugin is executable, and has some content.
func (h *pluginHost) has(name string, want []byte) func() error {
	return func() error {
		info, err := os.Stat(h.path(name))
		if err != nil {
			return err
		}
		got, err := os.ReadFile(h.path(name))
		if err == nil && (!bytes.Equal(got, want) || info.Mode() != 0o755) {
			return fmt.Errorf("%s has the mode %v and %d bytes, which are not the expected %d", name, info.Mode(), len(got), len(want))
		}
		return err
	}
}

// awaitChecks waits until the sidecar has judged ovn-k8s-cni-overlay, which it does before it restores ovn-dhcp.
func (h *pluginHost) awaitChecks() {
	must(h.t, os.Remove(h.path("ovn-dhcp")))
	poll.Eventually(h.t, h.has("ovn-dhcp", h.original))
}

// TestPluginIsRestored harms the CNI plugin under both of its names. A start of the pod repairs the same faults.
func TestPluginIsRestored(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]string{
		"deleted":        "rm $plugin",
		"emptied":        "truncate --size 0 $plugin",
		"cut":            "truncate --size 1M $plugin",
		"overwritten":    "echo broken >$plugin",
		"bytes changed":  "echo broken | dd of=$plugin bs=4k seek=10 conv=notrunc",
		"not executable": "chmod -x $plugin",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newPluginHost(t, "in-place")
			script := "for plugin in opt/cni/bin/ovn-*; do " + harm + "; done"
			h.shell(script)
			poll.Eventually(t, h.has("ovn-k8s-cni-overlay", h.original))
			poll.Eventually(t, h.has("ovn-dhcp", h.original))
			poll.Eventually(t, h.sidecar.logged("restored the CNI plugin"))
			h.shell(script)
			h.install()
			must(t, h.has("ovn-k8s-cni-overlay", h.original)())
		})
	}
	t.Run("directory deleted", func(t *testing.T) {
		t.Parallel()
		h := newPluginHost(t, "in-place")
		h.awaitChecks()
		h.shell("rm -r opt/cni/bin")
		poll.Eventually(t, poll.True("the end of the container", isClosed(h.sidecar.ended)))
		h.startSidecar() // as kubelet does
		poll.Eventually(t, h.has("ovn-k8s-cni-overlay", h.original))
	})
}

// TestOtherPluginsAreKept puts files under the name of OVN-Kubernetes' plugin that the sidecar must leave alone.
func TestOtherPluginsAreKept(t *testing.T) {
	t.Parallel()
	const shared = "ovn-k8s-cni-overlay"
	t.Run("another version", func(t *testing.T) {
		t.Parallel()
		h := newPluginHost(t, "in-place")
		newer := bytes.ReplaceAll(h.original, []byte("-compiler=gc"), []byte("-compiler=gd")) // That is in Go's build information.
		if bytes.Equal(newer, h.original) {
			t.Fatal("the plugin has no build information")
		}
		must(t, os.WriteFile(h.path(shared), newer, 0o755))
		h.awaitChecks()
		must(t, h.has(shared, newer)())
	})
	t.Run("another owner", func(t *testing.T) {
		t.Parallel()
		h := newPluginHost(t, "in-place")
		theirs, err := os.ReadFile("/usr/bin/sleep")
		must(t, err)
		must(t, os.WriteFile(h.path(shared), theirs, 0o755))
		h.awaitChecks()
		must(t, h.has(shared, theirs)())
		must(t, os.Remove(h.path(shared)))
		h.awaitChecks()
		h.shell("test ! -e opt/cni/bin/" + shared)
		must(t, h.sidecar.logged("another program has had its name")())
	})
	t.Run("beside OVN-Kubernetes", func(t *testing.T) {
		t.Parallel()
		h := newPluginHost(t, "interconnect")
		h.awaitChecks()
		h.shell(`test "$(ls -A opt/cni/bin)" = ovn-dhcp`)
	})
}

// TestWhoWritesPlugins checks that no container that reads from the network can write to the directory of the CNI plugins.
func TestWhoWritesPlugins(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string][]string{
		"--set dhcpPlugin.enabled=true":  {"install", "restore-plugin"},
		"--set node.restorePlugin=false": {"install"},
		"--set form=dhcp":                nil,
	} {
		var got []string
		for _, template := range podTemplates(t, render(t, "chart", flags)) {
			for _, container := range slices.Concat(template.Spec.InitContainers, template.Spec.Containers) {
				if slices.ContainsFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == "cni-bin" && !m.ReadOnly }) {
					got = append(got, container.Name)
				}
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the containers %q can write plugins, want %q", flags, got, want)
		}
	}
}
