// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// chassisIndexPrefix begins the key that ovn-controller has in other_config from its start until it removes its chassis.
// The rest of the key is the chassis' name.
const chassisIndexPrefix = "ovn-chassis-idx-"

// Chassis has the settings from which ovn-controller makes the node's chassis.
type Chassis struct{ externalIDs, otherConfig map[string]string }

// Chassis returns the present settings.
func (v *Switch) Chassis(ctx context.Context) (c Chassis, err error) {
	s, err := v.session(ctx)
	if err != nil {
		return c, err
	}
	for _, row := range s.Rows(ovs.OpenvSwitchTable) { // The table has one row.
		root := row.(*ovs.OpenvSwitch)
		c = Chassis{root.ExternalIDs, root.OtherConfig}
	}
	return c, nil
}

// HasController reports whether an ovn-controller has started on this switch, and has not signed off.
func (c Chassis) HasController() bool {
	for key := range c.otherConfig {
		if strings.HasPrefix(key, chassisIndexPrefix) {
			return true
		}
	}
	return false
}

// Check returns why ovn-controller can't bind the ports that request a chassis; "" stands for any. hostname is the kernel's.
func (c Chassis) Check(requested, hostname string) error {
	name := c.externalIDs["system-id"]
	if _, isInUse := c.otherConfig[chassisIndexPrefix+name]; name != "" && !isInUse && c.HasController() {
		return nil // A flag or file gives ovn-controller another name, and so perhaps other settings.
	}
	setting := func(key string) string { return cmp.Or(c.externalIDs[key+"-"+name], c.externalIDs[key]) }
	for _, key := range []string{"system-id", "ovn-encap-type", "ovn-encap-ip"} {
		if setting(key) == "" {
			return fmt.Errorf("the Open_vSwitch table lacks external_ids:%s, which ovn-controller needs for its chassis", key)
		}
	}
	if bridge := setting("ovn-bridge"); bridge != "" && bridge != integrationBridge {
		return fmt.Errorf("external_ids:ovn-bridge of the Open_vSwitch table is %q, but pods are attached to %s", bridge, integrationBridge)
	}
	hostname = cmp.Or(setting("hostname"), hostname)
	if requested != "" && requested != name && requested != hostname {
		return fmt.Errorf("the node's ports request chassis %q, but Open vSwitch has system-id %q and hostname %q", requested, name, hostname)
	}
	return nil
}
