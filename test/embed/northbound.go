// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/ovn-kubernetes/libovsdb/client"
	"github.com/ovn-kubernetes/libovsdb/model"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// connectNorthbound returns a client like ovnkube-controller's: it reconnects, and monitors all its
// tables. A real host has models of its own.
func connectNorthbound(ctx context.Context, endpoint string) (client.Client, error) {
	models, err := model.NewClientDBModel("OVN_Northbound", map[string]model.Model{
		nb.ACLTable:                 &nb.ACL{},
		nb.AddressSetTable:          &nb.AddressSet{},
		nb.DHCPOptionsTable:         &nb.DHCPOptions{},
		nb.LogicalRouterTable:       &nb.LogicalRouter{},
		nb.LogicalRouterPolicyTable: &nb.LogicalRouterPolicy{},
		nb.LogicalRouterPortTable:   &nb.LogicalRouterPort{},
		nb.LogicalSwitchTable:       &nb.LogicalSwitch{},
		nb.LogicalSwitchPortTable:   &nb.LogicalSwitchPort{},
		nb.PortGroupTable:           &nb.PortGroup{},
		nb.QoSTable:                 &nb.QoS{},
	})
	if err != nil {
		return nil, err
	}
	c, err := client.NewOVSDBClient(models, client.WithEndpoint(endpoint), client.WithReconnect(time.Minute, backoff.NewConstantBackOff(time.Second)))
	if err != nil {
		return nil, err
	}
	if err := c.Connect(ctx); err != nil {
		return nil, err
	}
	if _, err := c.MonitorAll(ctx); err != nil {
		c.Close()
		return nil, fmt.Errorf("monitor the northbound database: %w", err)
	}
	return c, nil
}
