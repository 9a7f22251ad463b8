//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// testConfinement checks that the pod web and the node daemon have the stricter of containerd's and CRI-O's defaults.
// Otherwise the other tests could pass only because of what one runtime grants.
func testConfinement(t *testing.T) {
	const sysctls = "cat /proc/sys/net/ipv4/ip_unprivileged_port_start /proc/sys/net/ipv4/ping_group_range"
	if got, want := shell(t, "kubectl exec web -- "+sysctls), shell(t, "unshare --net "+sysctls); got != want {
		t.Errorf("the pod's sysctls are %q, and the kernel's defaults %q", got, want)
	}

	// CHOWN, DAC_OVERRIDE, FOWNER, FSETID, KILL, SETGID, SETUID, SETPCAP, NET_BIND_SERVICE
	capabilities := fmt.Sprintf("CapBnd:\t%016x", 1<<0|1<<1|1<<3|1<<4|1<<5|1<<6|1<<7|1<<8|1<<10)
	if got := shell(t, "kubectl exec web -- grep CapBnd /proc/1/status"); got != capabilities {
		t.Errorf("the pod has %q, want %q", got, capabilities)
	}

	// The kernel doesn't show a filter's rules, so they are read from the configuration that runc has got.
	daemon := shell(t, `
		id=$(kubectl -n ovn-dhcp-ipam get pods --field-selector spec.nodeName=n1 -l app.kubernetes.io/name=ovn-dhcp-ipam-node \
			-o jsonpath={.items[0].status.containerStatuses[0].containerID})
		node n1 sh -ec '
			cd /run/containerd/io.containerd.runtime.v2.task/k8s.io/$0
			grep Seccomp: /proc/$(cat init.pid)/status
			cat config.json' "${id#containerd://}"`)
	for text, want := range map[string]bool{
		"Seccomp:\t2": true, `"setns"`: true, `"/sys/fs/selinux"`: true, `"/proc/sys"`: true,
		`"vmsplice"`: false, `"statmount"`: false, `"perf_event_open"`: false, "RLIMIT_NOFILE": false,
	} {
		if strings.Contains(daemon, text) != want {
			t.Errorf("the node daemon's container has %s: %v, want %v", text, !want, want)
		}
	}
}
