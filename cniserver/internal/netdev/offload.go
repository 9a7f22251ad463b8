// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"fmt"

	"github.com/safchain/ethtool"
)

// DisableChecksumOffload makes the kernel fill in the checksums of what a veth interface sends, like "ethtool -K NAME tx off".
// Open vSwitch's userspace datapath forwards frames as they are, and the receiver would drop those whose checksums were
// left to a NIC.
func DisableChecksumOffload(ifname string) error {
	tool, err := ethtool.NewEthtool()
	if err != nil {
		return fmt.Errorf("open a socket for ethtool: %w", err)
	}
	defer tool.Close()
	if err := tool.Change(ifname, map[string]bool{"tx-checksum-ip-generic": false, "tx-checksum-sctp": false}); err != nil {
		return fmt.Errorf("turn off tx checksum offload of %s: %w", ifname, err)
	}
	return nil
}
