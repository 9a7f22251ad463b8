// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"fmt"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// testOtherPluginType has a NAD that was written for another installation, so that the runtime never calls our plugin.
func (l *remedyLab) testOtherPluginType() {
	otherType := map[string]string{"ovn-dhcp": "ovn-k8s-cni-overlay", "ovn-k8s-cni-overlay": "ovn-dhcp-ipam"}
	l.configure(map[string]any{"type": otherType[l.PluginType()]})
	l.createPod()
	args := l.traceNetworkArgs("default/" + l.lan.Name)
	if l.PluginType() != "ovn-dhcp" { // A NAD alone can't make the command ask the daemons of an unknown type.
		args = append(args, "--plugin-type", otherType[l.PluginType()])
	}
	l.waitForReport(0, args, fmt.Sprintf("change the NAD's type to %q", l.PluginType()))
	l.applyRemedy()
	l.retryAdd()
}

// testNativeVLAN has a NAD that tags a VLAN which the switch carries untagged.
func (l *remedyLab) testNativeVLAN() {
	l.configure(map[string]any{"vlanID": 77})
	l.waitForReport(0, l.traceNetworkArgs("default/"+l.lan.Name), "wrong VLAN?", "remove vlanID, but only if 77 is the switch ports' native VLAN")
	l.createPod()
	ctx, cancel := context.WithCancel(l.t.Context())
	defer cancel()
	var firstAdd sync.WaitGroup
	firstAdd.Go(func() { _, _ = l.CNI(ctx, 0, l.call) }) // It gets no lease.
	l.applyRemedy()
	cancel()
	firstAdd.Wait()
	l.retryAdd()
}

// retryAdd attaches the waiting pod with the network's present configuration, as the runtime does, and pings it from the site.
func (l *remedyLab) retryAdd() {
	poll.Eventually(l.t, func() error {
		l.callCNI(0, l.Attach("DEL", l.pod, l.lan, l.netns()))
		l.call = l.Attach("ADD", l.pod, l.lan, l.netns())
		_, err := l.CNI(l.t.Context(), 0, l.call)
		return err
	})
	e, _ := l.entry(l.pod, "default/"+l.lan.Name)
	l.waitForReachable(e.Leased().Addr().String())
}
