//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestFaults makes an ADD and a DEL fail before and after each of their side effects, by an
// error and by a crash of the daemon. The failed call must undo everything, or else the next
// DEL or the daemon's next start must.
func TestFaults(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	newWorld(t, site.Options{}).testFaults()
}

// TestFaultsOfVM does the same with pods of virtual machines. A failed ADD must release the lease that it got.
// A DEL must not: the guest has the lease.
func TestFaultsOfVM(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.StartsFirst)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.vms = true
	w.testFaults()
}

func (w *world) testFaults() {
	before := w.snapshot(0)
	var cases int
	moments := w.discoverFaultPoints()
	try := func(command, kind, moment string) {
		cases++
		w.t.Run(fmt.Sprintf("%s %s %s", command, kind, moment), func(t *testing.T) {
			in := *w
			in.t = t
			in.testFault(command, kind, moment, fmt.Sprintf("web%d", cases), before)
		})
	}
	for _, command := range []string{"ADD", "DEL"} {
		for _, kind := range []string{"error", "crash"} {
			for _, moment := range moments[command] {
				try(command, kind, moment)
			}
		}
	}
	// A panic is undone like an error.
	try("ADD", "panic", "after do publish address")
	w.t.Logf("%d moments of an ADD and %d of a DEL, %d cases", len(moments["ADD"]), len(moments["DEL"]), cases)
	if len(moments["ADD"]) < 19 || len(moments["DEL"]) < 14 {
		w.t.Errorf("moments are missing: %q", moments)
	}
}

// TestFaultsOfNewerSandbox makes the ADD of a pod's second sandbox fail. At some moments it has already taken
// over the lease of the first. When both sandboxes are deleted, the lease must be released.
func TestFaultsOfNewerSandbox(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.StartsFirst)
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	moments := slices.DeleteFunc(w.discoverFaultPoints()["ADD"], func(moment string) bool {
		return moment == "offer selected" // a lease that is taken over is confirmed, not offered
	})
	for i, moment := range moments {
		t.Run(moment, func(t *testing.T) {
			in := *w
			in.t = t
			in.restartWithFault("")
			pod, first := in.newPod(fmt.Sprintf("web%d", i), 0)
			calls := []site.Call{in.Attach("DEL", pod, in.lan, in.addNetns("newer-"+pod.Name)), in.Attach("DEL", pod, in.lan, first)}
			add := in.Attach("ADD", pod, in.lan, first)
			in.callCNI(0, add)
			in.restartWithFault("error " + moment)
			newer := calls[0]
			newer.Command = "ADD"
			if _, err := in.CNI(t.Context(), 0, newer); err == nil {
				t.Fatal("the ADD succeeded in spite of the fault")
			}
			for _, call := range calls {
				in.callCNI(0, call)
			}
			in.must(in.Delete("pod", pod.Namespace, pod.Name))
			// If a RELEASE could not be sent, the keeper retries it after ten seconds.
			in.eventually(func() string { return in.describeLease(pod) })
			in.eventually(func() string { return in.leftover(0, before) })
		})
	}
}

// TestRepairsLeaveReplacedSandbox lets the daemon's background repairs run between the failed ADD of a pod's second
// sandbox and the DEL of the first. They must not request the lease that the failed ADD has released.
func TestRepairsLeaveReplacedSandbox(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	pod, first := w.newPod("web", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.lan, first))
	w.restartWithFault("error after do await grant")
	if _, err := w.CNI(t.Context(), 0, w.Attach("ADD", pod, w.lan, w.addNetns("newer"))); err == nil {
		t.Fatal("the ADD succeeded in spite of the fault")
	}
	w.waitForRepairRound()
	log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[0].Dir, "node.log"))
	w.must(err)
	if strings.Contains(string(log), "a lease has no record") {
		t.Fatal("the daemon has requested the released lease again")
	}
	w.waitForNoLease(pod)
	w.callCNI(0, w.Attach("DEL", pod, w.lan, first))
	w.waitForCleanup(0, before)
	w.waitForNoLease(pod)
}

// discoverFaultPoints returns the moments of an ADD and of a DEL at which a fault can be injected.
func (w *world) discoverFaultPoints() map[string][]string {
	w.t.Helper()
	w.restartWithFault("list")
	pod, netns := w.newPod("listed", 0)
	out := map[string][]string{}
	log := filepath.Join(w.Lab.Nodes[0].Dir, "node.log")
	seen := 0
	for _, command := range []string{"ADD", "DEL"} {
		w.callCNI(0, w.Attach(command, pod, w.lan, netns))
		data, err := os.ReadFile(log)
		w.must(err)
		for line := range strings.Lines(string(data[seen:])) {
			if moment, ok := strings.CutPrefix(strings.TrimSpace(line), "fault moment: "); ok && !slices.Contains(out[command], moment) {
				out[command] = append(out[command], moment)
			}
		}
		seen = len(data)
	}
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
	return out
}

func (w *world) testFault(command, kind, moment, name string, before map[string]string) {
	w.restartWithFault(kind + " " + moment)
	pod, netns := w.newPod(name, 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	if command == "DEL" {
		w.callCNI(0, call)
		call.Command = "DEL"
	}
	_, err := w.CNI(w.t.Context(), 0, call)
	if (err == nil) != (command == "DEL") {
		w.t.Fatalf("the %s ended with %v", command, err)
	}
	switch {
	case kind == "crash":
		w.must(w.NodeEnded(w.t.Context(), 0))
		w.NodeEnv = nil
		w.must(w.StartNode(w.t.Context(), 0))
		if moment == "after do close record" {
			// The ADD was complete, but the runtime got no answer.
			call.Command = "DEL"
			w.callCNI(0, call)
		}
	case command == "ADD":
		if !strings.Contains(err.Error(), "injected fault "+moment) {
			w.t.Errorf("the error does not tell of the fault: %v", err)
		}
	default:
		w.callCNI(0, call) // before the daemon retries by itself
	}
	w.waitForCleanup(0, before)
	// A VM's lease is released only if the daemon has run since the ADD, and its DEL has recorded that no guest used it.
	if w.vms && (kind == "crash" && moment == "after do close record" || moment == "before undo: mark record") {
		w.assertLeaseKept(pod)
	} else {
		w.waitForNoLease(pod)
	}
	if e, ok := w.entry(pod, "default/lan"); ok {
		w.t.Errorf("annotation entry %+v is left", e)
	}
	if links := w.runIn(netns, "ip", "-o", "link"); strings.Contains(links, call.IfName) {
		w.t.Errorf("interface is left: %s", links)
	}
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
	w.must(w.Lab.DelNetns(netns))
}
