// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
)

// An Uplink is the kind of device by which a node's br-ex reaches the physical network.
type Uplink string

// The kinds of uplinks. Not every kernel has bonds and VLAN devices.
const (
	// UplinkNIC is the node's end of the cable itself.
	UplinkNIC Uplink = ""
	// UplinkBond is a Linux bond in the mode active-backup, whose only member is the node's end of the cable.
	UplinkBond Uplink = "bond"
	// UplinkVLAN is a VLAN device on the node's end of the cable. The other end takes the tag off again.
	UplinkVLAN Uplink = "vlan"
)

// These shell scripts rename the end $1 of a cable, and put a device with the old name on top of it. That device becomes a
// port of the Linux bridge $2, unless that is empty.
const (
	renameCableEnd = `ip link set "$1" down nomaster; ip link set "$1" name "$1-nic"; `
	setStackUp     = `ip link set "$1-nic" up; ip link set "$1" up ${2:+master "$2"}`
	stackBond      = renameCableEnd + `ip link add "$1" type bond mode active-backup miimon 100; ip link set "$1-nic" master "$1"; ` + setStackUp
	stackVLAN      = renameCableEnd + `ip link add "$1" link "$1-nic" type vlan id 7; ` + setStackUp
)

// stackUplink puts a device of the given kind between br-ex and its cable, if the node has one.
func (n *Node) stackUplink(ctx context.Context, kind Uplink) error {
	if kind == UplinkNIC || !n.wiring.mapped {
		return nil
	}
	c := n.wiring.cables[len(n.wiring.cables)-1]
	switch kind {
	case UplinkBond:
		return run(n.ns.command(ctx, "sh", "-ec", stackBond, "sh", c.device))
	case UplinkVLAN:
		if err := run(n.ns.command(ctx, "sh", "-ec", stackVLAN, "sh", c.device)); err != nil {
			return err
		}
		return run(n.lab.InPhys(ctx, "sh", "-ec", stackVLAN, "sh", c.port, c.master))
	}
	return fmt.Errorf("uplink: %q is not %q, %q or empty", kind, UplinkBond, UplinkVLAN)
}
