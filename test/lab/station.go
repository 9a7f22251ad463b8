// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"net"
	"os/exec"
	"path/filepath"

	"github.com/containernetworking/plugins/pkg/ns"
)

// AddStation makes a macvlan container in a guest that is a network namespace. The container has a MAC address and a DHCP
// client of its own, which repeats its request every second. It is off until Start, and migrates with the guest.
func (g *Guest) AddStation(ctx context.Context, mac net.HardwareAddr, name string) (*Guest, error) {
	l := g.lab
	s := &Guest{Netns: name, MAC: mac, lab: l, name: name}
	if _, err := l.AddNetns(name); err != nil {
		return nil, err
	}
	s.command = func() *exec.Cmd {
		args := []string{"udhcpc", "-f", "-t", "0", "-T", "1", "-i", guestDevice, "-s", filepath.Join(l.Dir, g.name+".sh")}
		return l.InNetns(context.Background(), name, "busybox", append(args, s.ClientArgs...)...)
	}
	err := l.configureLinks(ctx, g.Netns,
		[]string{"link", "add", "station", "link", guestDevice, "address", mac.String(), "type", "macvlan", "mode", "bridge"},
		[]string{"link", "set", "station", "netns", l.netnsName(name), "name", guestDevice},
	)
	if err != nil {
		return nil, err
	}
	return s, ns.WithNetNSPath(l.NetnsPath(name), func(ns.NetNS) error { return keepNeighbours(guestDevice) })
}
