//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestDelAlwaysSucceeds deletes pods while something that a DEL needs is gone or doesn't answer. Each DEL must
// succeed, even if it is repeated. Once all is well again, nothing may be left.
func TestDelAlwaysSucceeds(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	nothing := func() {}
	for _, test := range []struct {
		name string
		// outage begins the outage, and end ends it.
		outage func(pod *corev1.Pod, netns string) (end func())
		// kept means that the lease may stay until it expires: its record is lost, or its RELEASE was sent while no
		// server ran. A server never answers a RELEASE, so the daemon can't know.
		kept bool
	}{
		{name: "interface-gone", outage: func(_ *corev1.Pod, netns string) func() {
			w.runIn(netns, "ip", "link", "del", "net1")
			return nothing
		}},
		{name: "netns-gone", outage: func(_ *corev1.Pod, netns string) func() {
			w.must(w.Lab.DelNetns(netns))
			return nothing
		}},
		{name: "pod-gone", outage: func(pod *corev1.Pod, _ string) func() {
			w.must(w.Delete("pod", pod.Namespace, pod.Name))
			return nothing
		}},
		{name: "records-gone", kept: true, outage: func(*corev1.Pod, string) func() {
			w.must(w.StopNode(0, syscall.SIGKILL))
			w.must(os.RemoveAll(w.StateDir(0)))
			w.must(w.StartNode(t.Context(), 0))
			return w.freezeOVS("db")
		}},
		{name: "database-frozen", outage: func(*corev1.Pod, string) func() { return w.freezeOVS("db") }},
		{name: "vswitchd-frozen", outage: func(*corev1.Pod, string) func() { return w.freezeOVS("ovs-vswitchd") }},
		{name: "api-frozen", outage: func(*corev1.Pod, string) func() { return w.freezeObjects() }},
		{name: "server-gone", kept: true, outage: func(*corev1.Pod, string) func() {
			w.must(w.Lab.DHCP.Stop())
			return func() { w.must(w.Lab.DHCP.Start(t.Context())) }
		}},
		{name: "daemon-frozen", outage: func(*corev1.Pod, string) func() {
			pid := w.pid("node.pid")
			w.must(syscall.Kill(pid, syscall.SIGSTOP))
			return func() { w.must(syscall.Kill(pid, syscall.SIGCONT)) }
		}},
		{name: "daemon-gone", outage: func(*corev1.Pod, string) func() {
			w.must(w.StopNode(0, syscall.SIGKILL))
			return func() { w.must(w.StartNode(t.Context(), 0)) }
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			in := *w
			in.t = t
			pod, netns := in.newPod(test.name, 0)
			call := in.Attach("ADD", pod, in.lan, netns)
			in.callCNI(0, call)
			end := test.outage(pod, netns)
			call.Command = "DEL"
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			_, err := in.CNI(ctx, 0, call)
			t.Logf("the DEL took %v", time.Since(began).Round(time.Millisecond))
			end()
			if err != nil {
				t.Fatalf("DEL: %v", err)
			}
			if test.name != "pod-gone" {
				in.must(in.Delete("pod", pod.Namespace, pod.Name))
			}
			in.eventually(func() string { return in.leftover(0, before) })
			if !test.kept {
				in.eventually(func() string { return in.describeLease(pod) })
			}
			in.callCNI(0, call) // a DEL of what is already gone
		})
	}
}

// TestPluggedAfterPostponedDel deletes an interface while the daemon is down, and adds it again when the daemon
// is back. The postponed DEL must not remove the new interface.
func TestPluggedAfterPostponedDel(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	pod, netns := w.newPod("web", 0)
	add := w.Attach("ADD", pod, w.lan, netns)
	del := add
	del.Command = "DEL"
	w.callCNI(0, add)
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.callCNI(0, del)
	w.must(w.StartNode(t.Context(), 0))
	_, addr := resultAddresses(t, w.callCNI(0, add))
	socket := w.CNISocket(0)
	if postponed, err := wire.PostponedAt(socket).All(); err != nil || len(postponed) != 0 {
		t.Errorf("DELs that are still to be done: %v, %v", postponed, err)
	}
	w.waitForPodAddress(pod, netns, addr)
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
}

// TestCallerHangsUpBeforeResult has the caller of an ADD hang up before it reads the result. The runtime doesn't know
// of the attachment and may never delete it, so the daemon must undo the ADD.
func TestCallerHangsUpBeforeResult(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	conn := w.post(call)
	answer, err := peek(conn)
	if w.must(err); !strings.HasPrefix(answer, "HTTP/1.1 200 ") {
		t.Fatalf("the ADD failed: %s", answer)
	}
	w.must(conn.Close())
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
	w.waitForCleanup(0, before)
	w.waitForNoLease(pod)
}

// TestCallerHangsUp has the caller hang up during an ADD that can't succeed, since the DHCP server is down: as
// soon as there is an OVS port, and while the ADD waits for a lease. The daemon must undo it without a DEL.
func TestCallerHangsUp(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	w.must(w.Lab.DHCP.Stop())
	for i, moment := range []string{"pod-if-name=net1", "ovn-installed=true"} {
		pod, netns := w.newPod(fmt.Sprintf("web%d", i), 0)
		conn := w.post(w.Attach("ADD", pod, w.lan, netns))
		w.eventually(func() string {
			if w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:"+moment) == "" {
				return "no interface has " + moment
			}
			return ""
		})
		w.must(conn.Close())
		w.must(w.Delete("pod", pod.Namespace, pod.Name))
		w.eventually(func() string { return w.leftover(0, before) })
	}
}

// TestStatusOfOutages checks that STATUS fails while something that an ADD needs is down.
func TestStatusOfOutages(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	status := site.Call{Command: "STATUS", Config: w.lanWith(map[string]any{"cniVersion": "1.1.0"}).Conf()}
	w.waitForStatusOK(status.Config)
	for _, test := range []struct {
		program string
		pods    int
		code    uint
	}{{"ovs-vswitchd", 0, 50}, {"ovs-vswitchd", 1, 51}, {"db", 1, 51}} {
		if test.pods > len(w.records("attachments")) {
			pod, netns := w.newPod("web", 0)
			w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
		}
		thaw := w.freezeOVS(test.program)
		w.eventually(func() string { // the daemon notices when a probe is not answered
			if _, err := w.CNI(t.Context(), 0, status); err == nil {
				return test.program + " is frozen, and the status is good"
			}
			return ""
		})
		w.assertCallFails(0, status, test.code)
		thaw()
		w.eventually(func() string {
			if _, err := w.CNI(t.Context(), 0, status); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.assertCallFails(0, status, 50, "does not answer")
	version := w.Lab.Nodes[0].Command(t.Context(), w.binary("ovn-k8s-cni-overlay"))
	version.Env = []string{"CNI_COMMAND=VERSION"}
	if out, err := version.Output(); err != nil || !strings.Contains(string(out), `"supportedVersions":["0.3.1","0.4.0","1.0.0","1.1.0"]`) {
		t.Errorf("VERSION: %s, %v", out, err)
	}
	w.must(w.StartNode(t.Context(), 0))
}
