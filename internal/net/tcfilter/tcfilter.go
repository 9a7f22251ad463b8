// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package tcfilter creates the tc filters whose options the netlink library can't encode.
package tcfilter

import (
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Create adds a filter with a classifier's encoded options. It replaces one with the same handle, unless flags has NLM_F_EXCL.
func Create(attrs netlink.FilterAttrs, classifier string, options *nl.RtAttr, flags int) error {
	request := nl.NewNetlinkRequest(unix.RTM_NEWTFILTER, flags|unix.NLM_F_CREATE|unix.NLM_F_ACK)
	request.AddData(&nl.TcMsg{
		Ifindex: int32(attrs.LinkIndex), Handle: attrs.Handle, Parent: attrs.Parent, Info: netlink.MakeHandle(attrs.Priority, nl.Swap16(attrs.Protocol)),
	})
	request.AddData(nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated(classifier)))
	request.AddData(options)
	_, err := request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}
