//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestServerLosesManyLeases has Kea lease the addresses of 40 running pods again. Kubernetes' client drops the Events
// of a pod after the 25th, so the later conflicts have none. The new pod must still end with a free address.
func TestServerLosesManyLeases(t *testing.T) {
	t.Parallel()
	const pods = 40
	w := newKubeWorld(t, site.Options{})
	kea, err := w.Lab.StartKea(t.Context(), time.Hour)
	w.must(err)
	holders := map[netip.Addr]string{}
	for i := range pods {
		// The pods ask for the first addresses of Kea's pool, so that there is no free one between them.
		addr := w.hostPrefix(200 + byte(i))
		pod := w.podSelecting(fmt.Sprint("holder", i), fmt.Sprintf(`"ips":[%q]`, addr))
		w.assertAddGives(0, w.prepareAdd(pod, w.lan), addr)
		holders[addr.Addr()] = pod.Name
	}
	w.must(kea.LoseLeases(t.Context()))

	pod, netns := w.newPod("late", 0)
	started := time.Now()
	var addr netip.Prefix
	w.eventually(func() string { // the kubelet repeats an ADD that runs out of time
		result, err := w.CNI(t.Context(), 0, w.Attach("ADD", pod, w.lan, netns))
		if err != nil {
			t.Log(err)
			return err.Error()
		}
		_, addr = resultAddresses(t, result)
		return ""
	})
	declines := strings.Count(kea.Log(), "DHCPDECLINE for addr ")
	t.Logf("the pod got %s after %d DECLINEs and %v", addr, declines, time.Since(started).Round(time.Second))
	if holder, taken := holders[addr.Addr()]; taken {
		t.Fatalf("the ADD has succeeded with %s, the address of %s", addr, holder)
	}
	if declines == 0 {
		t.Error("the server has leased no address that a pod holds")
	}
	w.waitForPodAddress(pod, netns, addr)
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
}
