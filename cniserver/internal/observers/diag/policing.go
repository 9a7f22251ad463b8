// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"slices"

	"github.com/vishvananda/netlink"
)

// isUnpoliced reports whether a device of the node lacks the filter with which Open vSwitch limits what a pod sends.
// If the kernel rejects that filter, ovs-vswitchd says so only in its log. The result is false if the device's filters
// can't be read.
func isUnpoliced(device string) bool {
	link, err := netlink.LinkByName(device)
	if err != nil {
		return false
	}
	filters, err := netlink.FilterList(link, netlink.HANDLE_MIN_INGRESS)
	return err == nil && !slices.ContainsFunc(filters, isPolicer)
}

// isPolicer reports whether a filter has one of the classifiers that Open vSwitch uses for policing
// (netdev_linux_set_policing). Offloaded flows have the classifier flower.
func isPolicer(filter netlink.Filter) bool {
	return filter.Type() == "matchall" || filter.Type() == "basic"
}
