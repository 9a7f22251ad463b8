// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

const (
	// The tunnel keys for the ports of one switch: see ovn_port_allocate_key in OVN's northd/northd.c.
	portKeys      = 1<<15 - 1
	portKeysVXLAN = 1<<11 - 1
	// networkPorts is the most ports that a switch has beside those of pods and nodes: the one to the site and the learner's.
	networkPorts = 2
)

// tunnelKeyProblems returns a problem if a port has had no Port_Binding for bindWithin, and its switch is full.
// ovn-northd itself reports that only in its log.
func (l *loop) tunnelKeyProblems(now time.Time, k rowgroup.Key) []problem.Problem {
	shortage := l.keyShortage(l.state.PortsOnSwitch(k))
	if shortage == "" {
		delete(l.learning.unbound, k)
		l.state.DueAt(k, l.nextKeyCheck(now)) // later ports may get the last keys first
		return nil
	}
	if l.unboundFor(now, k) < bindWithin || !l.state.Exists(k) {
		return l.recordedProblem(k, ReasonTunnelKeysExhausted)
	}
	message := fmt.Sprintf("OVN has no tunnel key left for port %s of attachment %s: %s", k.PortName(), k.NADKey(), shortage)
	return []problem.Problem{problem.New(object.Pod(k.PodName()), ReasonTunnelKeysExhausted, message)}
}

// nextKeyCheck returns when the ports without a Port_Binding are checked again. They share that time. While ovn-northd
// is stopped or behind, thousands of ports with a time each would keep the loop busy with a round for each.
func (l *loop) nextKeyCheck(now time.Time) time.Time {
	if !l.learning.keyCheck.After(now) {
		l.learning.keyCheck = now.Add(bindWithin)
	}
	return l.learning.keyCheck
}

// keyShortage says why a switch with this many pods lacks tunnel keys; "" if it doesn't, or if that isn't known.
func (l *loop) keyShortage(pods int) string {
	ports := pods + networkPorts
	if ports <= portKeysVXLAN {
		return ""
	}
	vxlan, known := l.learning.sb.HasVXLAN()
	switch {
	case vxlan:
		return fmt.Sprintf("a switch can have only %d ports while any chassis uses VXLAN; remove vxlan from ovn-encap-type on every chassis, or use another network", portKeysVXLAN)
	case known && ports > portKeys:
		return fmt.Sprintf("a switch can have only %d ports; use another network", portKeys)
	}
	return ""
}
