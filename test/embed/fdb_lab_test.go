// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"errors"
	"net"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// watchMACStaysAway watches the physical switch's forwarding table. check stops that, and fails the test if the switch
// has learned a MAC address on a node's port, even for a moment.
func (c *cluster) watchMACStaysAway(mac, node string) (check func()) {
	var port *net.Interface
	var changes *nl.NetlinkSocket
	c.must(ns.WithNetNSPath(c.lab.PhysNetns(), func(ns.NetNS) (err error) {
		if port, err = net.InterfaceByName(node); err != nil {
			return err
		}
		changes, err = nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_NEIGH)
		return err
	}))
	c.must(changes.SetReceiveTimeout(&unix.Timeval{Usec: 100_000}))
	return func() {
		c.t.Helper()
		defer changes.Close()
		for {
			messages, _, err := changes.Receive()
			if errors.Is(err, unix.EAGAIN) {
				return
			}
			c.must(err)
			for _, m := range messages {
				n, err := netlink.NeighDeserialize(m.Data)
				c.must(err)
				if m.Header.Type == unix.RTM_NEWNEIGH && n.LinkIndex == port.Index && n.HardwareAddr.String() == mac {
					c.t.Errorf("the physical switch has learned %s behind %s too early", mac, node)
				}
			}
		}
	}
}
