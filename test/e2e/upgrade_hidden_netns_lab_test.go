// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestHiddenNetnsStopsRollout restarts the node daemon without the directory of a running pod's network namespace. A
// symbolic link stands for the container's mount.
func TestHiddenNetnsStopsRollout(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: []string{"--metrics-bind-address", metricsAddress}})
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	onHost, mount := filepath.Dir(call.Netns), filepath.Join(t.TempDir(), "netns")
	w.must(os.Symlink(onHost, mount))
	call.Netns = filepath.Join(mount, filepath.Base(call.Netns))
	mac, addr := resultAddresses(t, w.callCNI(0, call))

	// The directory is missing, and then it is there without the host's mounts.
	for _, hide := range []func() error{func() error { return os.Remove(mount) }, func() error { return os.Mkdir(mount, 0o755) }} {
		w.must(w.StopNode(0, syscall.SIGTERM))
		w.must(hide())
		w.must(w.StartNode(t.Context(), 0))
		w.waitForReadiness("paths.netns=" + mount)
		w.waitForPodEvent(pod, podevent.NetworkNamespaceNotMounted, "paths.netns="+mount)
		w.waitForReachable(addr.Addr().String())
	}

	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(os.Remove(mount))
	w.must(os.Symlink(onHost, mount))
	ack := "DHCPACK(" + w.Lab.Phys.Bridge + ") " + addr.Addr().String() + " " + mac.String()
	acks := strings.Count(w.Lab.DHCP.Log(), ack)
	w.must(w.SetBootClock(0, 7*time.Hour)) // beyond T1
	w.must(w.StartNode(t.Context(), 0))
	w.waitForReadiness("200 OK")
	w.waitForServerLog(ack, acks+1)
	w.waitForReachable(addr.Addr().String())
}
