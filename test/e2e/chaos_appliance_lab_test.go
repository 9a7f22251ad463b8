//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// chaosPrivilege is a privilege that the chaos' namespace is granted. The workloads of chaosAppliances ask for all.
type chaosPrivilege struct {
	// grants are items of the static ranges, each on a new line.
	grants string
	// extend adds what the privilege must add to the port of an appliance's interface.
	extend func(p *workload, i *chaos.Interface)
}

// chaosAppliances are the numbers of the workloads with the annotation: a plain pod and two VMs.
var chaosAppliances = []int{1, chaosPods - 2, chaosPods - 1}

// routedPrivilege returns the privilege of grants whose prefixes, without the link's subnets, are forwardable.
func routedPrivilege(grants, forwardable string) chaosPrivilege {
	return chaosPrivilege{grants, func(_ *workload, i *chaos.Interface) {
		i.FurtherSecurity = chaos.Set(i.FurtherSecurity, forwardable)
	}}
}

var (
	localnetRouters = routedPrivilege(`
- {network: lan, routedPrefixes: [10.1.192.0/22], subnet: 10.1.192.0/24, namespaces: [default]}
- {network: lan, routedPrefixes: ["2001:db8:1::/62"], subnet: "2001:db8:1::/64", namespaces: [default]}`,
		"10.1.193.0/24 10.1.194.0/23 2001:db8:1:1::/64 2001:db8:1:2::/63")
	// The subnet of the uplink, 10.1.192.0/24, is not forwardable either.
	layer2Routers = routedPrivilege(`
- {network: lan, routedPrefixes: [10.50.0.0/23, 10.1.192.0/23], subnet: 10.50.0.0/24, namespaces: [default]}`,
		"10.50.1.0/24 10.1.193.0/24")
)

// addStaticRanges adds items to the static ranges in a site's options.
func addStaticRanges(o *site.Options, items string) {
	flag := slices.Index(o.ControllerArgs, "--static-ranges")
	if flag < 0 {
		o.ControllerArgs = append(o.ControllerArgs, "--static-ranges", items)
		return
	}
	o.ControllerArgs[flag+1] += items
}

// addPrefixSetFacts adds the address sets that have a prefix. None is expected, since selectors don't match what a
// router forwards.
func (c *chaosRun) addPrefixSetFacts(ctx context.Context, got chaos.Facts) error {
	rows, err := listRows(ctx, c.inAllZones((*lab.Zone).Nbctl), "name,addresses", "Address_Set")
	for _, row := range rows {
		if strings.Contains(row[1], "/") {
			got["prefixes in address set "+row[0]] = row[1]
		}
	}
	return err
}
