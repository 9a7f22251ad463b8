// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package cnitest

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// EnterPod moves the calling goroutine's thread to a new network namespace with
// a veth pair, net1 and other, both up. It returns the attachment of net1.
func EnterPod(t *testing.T, mtu, metric int) state.Attachment {
	t.Helper()
	runtime.LockOSThread() // the thread ends with the test, and the namespace with it
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	RunIP(t, "link add net1 mtu", mtu, "type veth peer name other mtu", mtu)
	RunIP(t, "link set other up")
	RunIP(t, "link set net1 up")
	AwaitLinks(t, "other", "net1")
	return state.Attachment{
		Netns: fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid()), IfName: "net1",
		OnNetwork: state.OnNetwork{MTU: mtu}, Addressing: state.Addressing{DefaultRoute: true, RouteMetric: metric},
	}
}

// AwaitLinks waits until the kernel has noticed the carrier of some links, which it does in the background. Until then they
// drop frames without an error.
func AwaitLinks(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		poll.Eventually(t, poll.True(name+" to be up", func() bool { return strings.Contains(RunIP(t, "link show dev", name), "state UP") }))
	}
}

// RunIP runs ip(8) in the thread's network namespace.
func RunIP(t *testing.T, args ...any) string {
	t.Helper()
	fields := strings.Fields(fmt.Sprintln(args...))
	out, err := exec.Command("ip", fields...).CombinedOutput()
	if err != nil {
		t.Fatalf("ip %v: %v: %s", fields, err, out)
	}
	return string(out)
}
