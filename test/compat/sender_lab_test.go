// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"os"
	"path/filepath"
	"strings"
)

// A sender is a source of packets behind a port, whose address the ADD doesn't configure: a guest with an adopted address,
// a host behind a router, the master of a virtual MAC address, or a station.
type sender struct {
	// Addr is the IPv4 address. A sender without one gets it by DHCP.
	Addr string
	// MAC is empty if the sender uses the port's MAC address.
	MAC string `json:",omitempty"`
	// Routed says that the site reaches Addr by way of the pod's own address.
	Routed bool `json:",omitempty"`
}

// netns returns the name of the sender's network namespace.
func (from sender) netns(box sandbox) string {
	if from.MAC == "" {
		return box.Call.ContainerID
	}
	return "behind-" + box.Pod
}

// addSender configures a sender behind a pod's interface, and returns it with its address.
func (s testSite) addSender(box sandbox, from sender) sender {
	netns, device := from.netns(box), box.Call.IfName
	if from.Routed {
		s.inPod(netns, "ip", "link", "set", "lo", "up")
		s.inPod(netns, "ip", "addr", "add", from.Addr+"/32", "dev", "lo")
		s.inPod(netns, "sysctl", "-qw", "net.ipv4.conf.all.arp_announce=2") // a router sends ARP from its own address
		output(s.t, s.Lab.InPhys(s.t.Context(), "ip", "route", "add", from.Addr, "via", box.Leased))
		return from
	}
	if from.MAC != "" {
		path, _ := s.addNetns(netns)
		device = "eth0"
		s.inPod(box.Call.ContainerID, "ip", "link", "add", device, "link", box.Call.IfName, "address", from.MAC, "netns", path, "type", "macvlan")
		s.inPod(netns, "ip", "link", "set", device, "up")
	}
	if from.Addr == "" {
		script := filepath.Join(s.Lab.Dir, "print-address")
		must(s.t, os.WriteFile(script, []byte("#!/bin/sh\necho $ip\n"), 0o755))
		from.Addr = strings.TrimSpace(string(s.inPod(netns, "busybox", "udhcpc", "-fqn", "-t60", "-T1", "-i", device, "-s", script)))
	}
	s.inPod(netns, "ip", "addr", "add", from.Addr+"/24", "dev", device)
	return from
}
