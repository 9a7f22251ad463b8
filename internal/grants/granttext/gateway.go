// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package granttext

// GatewayNeeds is the remedy for a workload that is denied the address of a gateway.
const GatewayNeeds = "to be the gateway, a workload needs the role Gateway and the annotation ovn-dhcp-ipam/appliance (docs/guides/appliances.md)"
