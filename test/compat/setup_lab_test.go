// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const (
	ipv6Prefix = "2001:db8:1::"
	ipv6Router = ipv6Prefix + "1"
)

// setup is the part of a site's configuration that differs between recordings. A recording includes it, because an
// upgrade doesn't change it. The recordings of 0bccf8b and b0298c7 have the zero setup.
type setup struct {
	// Layer2 makes the networks layer2 networks, whose DHCP server is behind OVN's relay.
	Layer2 bool `json:",omitempty"`
	// Layer3 makes them layer3 networks instead, with a subnet for each node.
	Layer3 bool `json:",omitempty"`
	// StaticRanges is the value of the controller's --static-ranges.
	StaticRanges string `json:",omitempty"`
	// RouterAdvertisements makes the physical network's router advertise ipv6Prefix for SLAAC.
	RouterAdvertisements bool `json:",omitempty"`
	// Zones installs the form interconnect on two nodes, with the objects in the Kubernetes API.
	Zones bool `json:",omitempty"`
	// DirectoryZones gives the site two nodes with a zone each too, but leaves the objects in a directory.
	DirectoryZones bool `json:",omitempty"`
}

// start starts a site with the commands of a source tree. Its DHCP server leases addresses for 12 hours.
func (c setup) start(t *testing.T, source string) testSite {
	t.Helper()
	options := site.Options{Bin: commands(t, source), AnyVersion: source != checkout, NodeArgs: virtualFunctionFlags(t)}
	if c.StaticRanges != "" {
		options.ControllerArgs = []string{"--static-ranges", c.StaticRanges}
	}
	if c.Layer2 || c.Layer3 {
		ovn, err := lab.OVN25()
		must(t, err)
		options.Lab = lab.Options{OVN: ovn, OverlayGateways: 1, Layer3: c.Layer3}
	} else {
		options.Lab.DNSMasqArgs = []string{"--dhcp-range=" + ipv6Prefix + "100," + ipv6Prefix + "1ff,64,12h"}
	}
	if c.RouterAdvertisements {
		options.Lab.DNSMasqArgs = append(options.Lab.DNSMasqArgs, "--enable-ra", "--dhcp-range="+ipv6Prefix+",ra-only,64,12h", "--ra-param=br0,4,1800")
	}
	if c.Zones {
		options.Kube = kube.New(t, kube.Options{})
		options.Form = "interconnect"
		options.Overlays = filepath.Join(source, "deploy/overlays")
	}
	if c.Zones || c.DirectoryZones {
		options.AnyVersion = false // the flags for zones are all known since v0.5.0
		options.Lab.Nodes = 2
		options.Lab.ZonePerNode = true
	}
	s := startSite(t, options)
	s.setup = c
	s.configureRouter()
	return s
}

// configureRouter gives the physical network's router the same addresses in each run, because leases name them.
func (s testSite) configureRouter() {
	for _, command := range []string{
		"sysctl -qw net.ipv6.conf.%s.forwarding=1", // otherwise it makes an address from its own advertisements
		"ip link set %s address 02:00:00:00:00:01 addrgenmode none",
		"ip -6 addr flush dev %s",
		"ip addr add fe80::1/64 dev %s nodad",
		"ip addr add " + ipv6Router + "/64 dev %s nodad",
	} {
		words := strings.Fields(fmt.Sprintf(command, s.Lab.Phys.Bridge))
		output(s.t, s.Lab.InPhys(s.t.Context(), words[0], words[1:]...))
	}
}

// network returns a network of the site's topology.
func (s testSite) network(name string) site.Network {
	if s.setup.Layer3 {
		return s.Layer3(name)
	}
	if s.setup.Layer2 {
		return s.Overlay(name)
	}
	network := s.LAN()
	network.Name = name
	network.Config["name"] = name
	return network
}

func (s testSite) serverLeaseFile() string {
	if s.Lab.Overlay != nil {
		return filepath.Join(s.Lab.Dir, "server1/leases")
	}
	return filepath.Join(s.Lab.Dir, "phys/leases")
}
