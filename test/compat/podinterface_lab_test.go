// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// podInterface holds the kernel's settings of a pod's interface. The recordings of 0bccf8b and b0298c7 have only
// the addresses.
type podInterface struct {
	InterfaceAddrs []string
	MTU            string `json:",omitempty"`
	// Routes are the IPv4 routes that the kernel doesn't add itself, as "ip route" prints them.
	Routes []string `json:",omitempty"`
	// Sysctls say what the kernel takes from router advertisements, in the form NAME=VALUE.
	Sysctls []string `json:",omitempty"`
}

func (s testSite) readInterface(call site.Call) podInterface {
	var settings podInterface
	for line := range strings.Lines(string(s.inPod(call.ContainerID, "ip", "-oneline", "addr", "show", call.IfName, "scope", "global"))) {
		settings.InterfaceAddrs = append(settings.InterfaceAddrs, strings.Fields(line)[3])
	}
	link := strings.Fields(string(s.inPod(call.ContainerID, "ip", "-oneline", "link", "show", call.IfName)))
	settings.MTU = link[slices.Index(link, "mtu")+1]
	for line := range strings.Lines(string(s.inPod(call.ContainerID, "ip", "-4", "route", "show", "dev", call.IfName))) {
		if !strings.Contains(line, "proto kernel") {
			settings.Routes = append(settings.Routes, strings.TrimSpace(line))
		}
	}
	conf := "net.ipv6.conf." + call.IfName + "."
	sysctls := s.inPod(call.ContainerID, "sysctl", conf+"accept_ra", conf+"accept_ra_defrtr", conf+"autoconf")
	settings.Sysctls = strings.Fields(strings.ReplaceAll(string(sysctls), " = ", "="))
	return settings
}

// configureInterface sets a pod's new interface up, with the recorded settings.
func (s testSite) configureInterface(call site.Call, settings podInterface) {
	if len(settings.Sysctls) > 0 {
		s.inPod(call.ContainerID, "sysctl", append([]string{"-qw"}, settings.Sysctls...)...)
	}
	s.inPod(call.ContainerID, "ethtool", "-K", call.IfName, "tx", "off")
	s.inPod(call.ContainerID, "ip", "link", "set", call.IfName, "up", "mtu", cmp.Or(settings.MTU, "1500"))
	for _, addr := range settings.InterfaceAddrs {
		s.inPod(call.ContainerID, "ip", "addr", "add", addr, "dev", call.IfName, "nodad")
	}
	for _, route := range settings.Routes {
		s.inPod(call.ContainerID, "ip", strings.Fields("route add "+route+" dev "+call.IfName)...)
	}
}
