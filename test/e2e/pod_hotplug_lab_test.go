//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestHotPlug changes the network selection of a running pod, and adds and removes its interfaces as Multus'
// dynamic networks controller does. Each interface must have a lease of its own.
func TestHotPlug(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	selects := func(value string) {
		now, err := w.GetPod(pod.Namespace, pod.Name)
		w.must(err)
		if now.Annotations == nil {
			now.Annotations = map[string]string{}
		}
		now.Annotations[podnet.SelectionAnnotation] = value
		w.must(w.PutPod(now))
	}
	call := func(command, ifname string) site.Call {
		c := w.Attach(command, pod, w.lan, netns)
		c.IfName = ifname
		return c
	}
	gateway := w.Lab.Phys.Gateway.String()
	works := func(interfaces ...string) {
		t.Helper()
		for _, ifname := range interfaces {
			w.assertPing(netns, "-I", ifname, gateway)
		}
		w.eventually(func() string { // an attachment's record stays until its lease has been given back
			if got := len(w.records("attachments")); got != len(interfaces) {
				return fmt.Sprintf("%d attachments, want %v", got, interfaces)
			}
			return ""
		})
	}

	selects(`[{"name":"lan","interface":"net1"}]`)
	first, addr := resultAddresses(t, w.callCNI(0, call("ADD", "net1")))
	selects(`[{"name":"lan","interface":"net1"},{"name":"lan","interface":"net2"}]`)
	second, other := resultAddresses(t, w.callCNI(0, call("ADD", "net2")))
	if first.String() == second.String() || addr == other {
		t.Errorf("both interfaces have %s, %s", first, addr)
	}
	works("net1", "net2")
	selects(`[{"name":"lan","interface":"net2"}]`)
	w.callCNI(0, call("DEL", "net1"))
	w.waitForNoLease(pod)
	if w.lease(first.String()) != nil || w.lease(second.String()) == nil {
		t.Errorf("not the lease of net1 alone was given back:\n%s", w.Lab.DHCP.Log())
	}
	works("net2")
	// net3 takes the place that net2 had in the selection.
	selects(`[{"name":"lan","interface":"net2"},{"name":"lan","interface":"net3"}]`)
	third, _ := resultAddresses(t, w.callCNI(0, call("ADD", "net3")))
	if third.String() == second.String() {
		t.Errorf("both interfaces have %s", third)
	}
	works("net2", "net3")
	// A copy of the NAD that has kept its netAttachDefName can't be plugged in. Existing interfaces don't depend on the selection.
	selects("copy@net2, lan@net3, copy@net4")
	if _, err := w.CNI(t.Context(), 0, call("ADD", "net4")); err == nil || !strings.Contains(err.Error(), "netAttachDefName") {
		t.Errorf("ADD of a copied NAD: got the error %v, want one that names netAttachDefName", err)
	}
	w.callCNI(0, call("DEL", "net4"))
	check := call("CHECK", "net2")
	check.Config = w.confWith(map[string]any{"prevResult": w.callCNI(0, call("ADD", "net2"))})
	w.callCNI(0, check)
	works("net2", "net3")
	selects(`[]`)
	w.callCNI(0, call("DEL", "net2"))
	w.callCNI(0, call("DEL", "net3"))
	now, err := w.GetPod(pod.Namespace, pod.Name)
	w.must(err)
	if left, ok := now.Annotations[w.Annotation()]; ok {
		t.Errorf("annotation %s is left", left)
	}
	w.waitForCleanup(0, before)
}
