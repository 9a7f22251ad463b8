// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"math/bits"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// assertShippedPrivileges checks that the daemons have no more capabilities than their manifests give them, and that a pod
// has the kernel's default for the ports that need one.
func (w *world) assertShippedPrivileges(netns string) {
	w.t.Helper()
	for command, pid := range map[string]int{"node": w.NodePID(0), "controller": w.ControllerPID(0)} {
		want, err := shipped.Capabilities(command)
		w.must(err)
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		w.must(err)
		mask, err := strconv.ParseUint(string(regexp.MustCompile(`CapPrm:\s*(\w+)`).FindSubmatch(status)[1]), 16, 64)
		w.must(err)
		if bits.OnesCount64(mask) != len(want) {
			w.t.Errorf("the command %s has the capabilities %#x, want only %v", command, mask, want)
		}
	}
	if got := strings.TrimSpace(w.runIn(netns, "cat", "/proc/sys/net/ipv4/ip_unprivileged_port_start")); got != "1024" {
		w.t.Errorf("ip_unprivileged_port_start is %s in the pod, want the kernel's default", got)
	}
}
