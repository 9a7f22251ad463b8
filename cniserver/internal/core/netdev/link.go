// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/linkchange"
)

// FindLink returns the interface with a name, or nil if there is none. byName looks in the right network namespace.
func FindLink(byName func(string) (netlink.Link, error), name string) (netlink.Link, error) {
	link, err := byName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", name, err)
	}
	return link, nil
}

// SetUp sets an interface up.
func SetUp(h *netlink.Handle, name string) error {
	link, err := h.LinkByName(name)
	if err == nil {
		err = linkchange.SetUp(h, link)
	}
	if err != nil {
		return fmt.Errorf("set up interface %s: %w", name, err)
	}
	return nil
}

// RaiseMTU sets the MTU of an interface of the node, unless it is larger already.
func RaiseMTU(name string, mtu int) error {
	link, err := netlink.LinkByName(name)
	if err == nil && link.Attrs().MTU < mtu {
		err = netlink.LinkSetMTU(link, mtu)
	}
	if err != nil {
		return fmt.Errorf("set the MTU of interface %s to %d: %w", name, mtu, err)
	}
	return nil
}

// MaxNameLen is the maximum length of an interface name.
const MaxNameLen = 15
