//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSitePortLimit measures how many ports a broadcast reaches on one node, and checks that the daemon stops there.
// Its log has the figures of docs/reference/limits.md.
func TestSitePortLimit(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.OlderOVN)
	t.Parallel()
	setups := []floodSetup{
		{name: "pods"},
		{name: "guests", guests: true},
		{name: "deny", guests: true, policy: "{podSelector: {}, policyTypes: [Ingress]}"},
		{name: "allow and QoS", guests: true, qos: true, routers: true, policy: "{podSelector: {}, policyTypes: [Ingress, Egress], ingress: [{}], egress: [{}]}"},
	}
	worst := setups[len(setups)-1]
	limit := maxResubmits
	for _, setup := range setups {
		t.Run(setup.name, func(t *testing.T) {
			f := newFloodLab(t, setup)
			ports, perPort := f.extrapolate()
			if ports <= limit {
				limit, worst = ports, setup
			}
			f.testNetworkCosts(perPort)
		})
	}
	t.Run("full", func(t *testing.T) { newFloodLab(t, worst).testFramesAtLimit() })
}

// extrapolate returns the most ports with which every frame stays within the budget, and the resubmits per port.
func (f *floodLab) extrapolate() (limit, perPort int) {
	const more = 3 // one guest of each kind
	before := f.resubmits()
	f.plug("lan", more)
	after := f.resubmits()
	limit = maxResubmits
	var worst string
	for i, frame := range f.frames() {
		each := (after[i] - before[i] + more - 1) / more
		if each <= 0 {
			continue // OVN doesn't flood it
		}
		if ports := f.ports + (maxResubmits-after[i])/each; ports < limit {
			limit, perPort, worst = ports, each, frame.name
		}
	}
	if perPort == 0 {
		f.t.Fatal("no frame is flooded")
	}
	version, _, _ := strings.Cut(f.appctl("-t", "ovn-controller", "version"), "\n")
	f.t.Logf("%s: %d ports, at %d resubmits each, for the %s", version, limit, perPort, worst)
	return limit, perPort
}

// testNetworkCosts checks what the daemon assumes about further networks on the bridge.
func (f *floodLab) testNetworkCosts(perPort int) {
	alone := slices.Max(f.resubmits())
	f.addNetwork("tagged", 77)
	f.plug("tagged", 1)
	tagged := slices.Max(f.resubmits())
	if cost := tagged - alone; cost > 1 {
		f.t.Errorf("a network on another VLAN costs %d resubmits, want at most 1", cost)
	}
	f.addNetwork("twin", 0)
	f.plug("twin", 1)
	if cost := slices.Max(f.resubmits()) - tagged - perPort; cost > 5*perPort {
		f.t.Errorf("a network on the same VLAN costs %d resubmits, want at most those of 5 ports", cost)
	}
}

// testFramesAtLimit fills the node, and sends real frames at the limit and above it.
func (f *floodLab) testFramesAtLimit() {
	limit, perPort := f.extrapolate()
	frames := slices.DeleteFunc(f.frames(), func(frame floodFrame) bool { return !f.isDelivered(frame) })
	room := func() int { return (maxResubmits - slices.Max(f.resubmits())) / perPort }
	last := f.lan
	f.plug("lan", limit-1-f.ports)
	f.attach("last", f.lan)
	if room() > 0 {
		// This version floods each network in batches. Only several networks together exhaust the budget.
		f.plug("lan", 500-f.ports)
		f.waitForFrames(frames)
		batch := limit - room()
		f.t.Logf("one network works with %d ports, which cost as much as %d", f.ports, batch)
		// The daemon may err on the safe side: a batch is cheaper if it has the sender or the localnet port.
		if got := f.gauge(`segment_ports{physical_network="physnet"}`); got < batch || got > batch+2 {
			f.t.Errorf("the daemon counts %d ports, want %d to %d", got, batch, batch+2)
		}
		f.attach("second", f.addNetwork("second", 0))
		last = f.addNetwork("third", 0)
		f.attach("third", last)
		f.plug("second", 1) // a guest brings the learner
		f.plug("third", 1)
		f.plug("second", room()/2)
		f.plug("third", room())
	}
	f.waitForFrames(frames)
	f.t.Logf("with %d ports, %d kinds of frames arrive, and take up to %d resubmits", f.ports, len(frames), slices.Max(f.resubmits()))

	pod, netns := f.newPod("extra", 0)
	add := f.Attach("ADD", pod, last, netns)
	if f.gauge(`segment_port_limit{enforced="false"}`) > 0 {
		f.t.Errorf("the daemon has no limit for this version: add %d to cniserver/internal/core/portlimit, or set --max-ports", limit)
	} else {
		f.assertCallFails(0, add, types.ErrTryAgainLater, fmt.Sprintf("the limit is %d (measured for OVN", limit))
	}

	// Behind a patch port, Open vSwitch keeps the outputs up to the excess. So a frame may miss only the last ports, and
	// the receiver is among them only by chance.
	f.plug(last.Name, 1)
	exceeds := slices.ContainsFunc(frames, f.exceedsResubmitLimit)
	f.t.Logf("with %d ports, a frame exceeds the limit of resubmits: %v", f.ports, exceeds)
	lost := slices.DeleteFunc(frames, f.isDelivered)
	if len(lost) == 0 && !exceeds {
		f.t.Errorf("all frames still arrive with %d ports, and none exceeds the limit of resubmits", f.ports)
	}
	for _, frame := range lost {
		f.t.Logf("with %d ports, the %s is lost", f.ports, frame.name)
	}
}

// exceedsResubmitLimit reports whether Open vSwitch gives up on a frame before it has reached all ports.
func (f *floodLab) exceedsResubmitLimit(frame floodFrame) bool {
	return strings.Contains(f.traceFrame(frame), fmt.Sprintf("over %d resubmit actions", maxResubmits))
}

func (f *floodLab) waitForFrames(frames []floodFrame) {
	for _, frame := range frames {
		f.eventually(func() string {
			if !f.isDelivered(frame) {
				return fmt.Sprintf("with %d ports, the %s is lost", f.ports, frame.name)
			}
			return ""
		})
	}
}

// gauge returns a metric of the node daemon; 0 if it is absent.
func (f *floodLab) gauge(name string) int {
	match := regexp.MustCompile(regexp.QuoteMeta(name) + ` (\d+)`).FindStringSubmatch(f.getFromNodeDaemon("/metrics"))
	if match == nil {
		return 0
	}
	value, err := strconv.Atoi(match[1])
	f.must(err)
	return value
}
