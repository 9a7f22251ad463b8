//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// TestCRDCommand runs the command crd with the rights that the chart gives it in the form interconnect.
func TestCRDCommand(t *testing.T) {
	t.Parallel()
	const user = "system:serviceaccount:default:ovn-dhcp-ipam-crd"
	w := &world{t: t}
	api := kube.New(t, kube.Options{})
	admin, err := api.Kubeconfig("admin", "system:masters")
	w.must(err)
	run := func(tool string, args ...string) error {
		cmd := exec.CommandContext(t.Context(), kube.Tool(t, tool), args...)
		cmd.Env = append(cmd.Environ(), "KUBECONFIG="+admin, "KUBECACHEDIR="+t.TempDir())
		return runCommand(cmd)
	}
	w.must(run("helm", "install", "ipam", "../../deploy/chart", "--set", "form=interconnect"))
	poll.Eventually(t, func() error {
		return run("kubectl", "auth", "can-i", "create", "crd/networkgrants.ovn-dhcp-ipam.io", "--as", user)
	})
	kubeconfig, err := api.Kubeconfig(user)
	w.must(err)
	installer := shipped.Command(t.Context(), w.binary("ovn-dhcp-ipam"), "crd", "--kubeconfig", kubeconfig)
	installer.Stderr = t.Output()
	w.must(installer.Start())
	poll.Eventually(t, func() error { return run("kubectl", "get", "networkgrants") })
	w.must(installer.Process.Signal(syscall.SIGTERM))
	w.must(installer.Wait())
}
