// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestSecondAddressKeepsLease gives a guest a virtual IP, which it announces again and again as keepalived does.
func TestSecondAddressKeepsLease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.must(w.PutNetwork(w.lan))
	v := w.newVM("vm1", 0)
	g := w.startGuest(v)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	w.waitForGuestReachable(g, v.addr)

	virtual := w.hostPrefix(90).Addr().String()
	w.runIn(g.Netns, "ip", "addr", "add", virtual+"/32", "dev", "eth0")
	ctx, cancel := context.WithCancel(t.Context())
	announce := w.Lab.InNetns(ctx, g.Netns, "busybox", "arping", "-U", "-I", "eth0", virtual)
	w.must(announce.Start())
	defer announce.Wait()
	defer cancel()
	w.waitForPodEvent(v.pod, watcher.ReasonClaimDropped, virtual+" in addition to")
	w.waitForReport(0, w.traceArgs(v.pod, 0), "port security drops the frames from "+virtual, "nothing has failed")
	if diff := w.vmAddressMismatch(v, podnet.StateBound, v.addr); diff != "" {
		t.Errorf("port with a second address (-want +got):\n%s", diff)
	}
	w.waitForGuestReachable(g, v.addr)

	// Without its first address, the guest has changed it.
	w.runIn(g.Netns, "ip", "addr", "del", v.addr.String(), "dev", "eth0")
	w.waitForVMAddress(v, podnet.StateBound, w.hostPrefix(90))
}
