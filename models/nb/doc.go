// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package nb has models of OVN's northbound database. Schema returns the whole schema of OVN 23.03, and
// FullDatabaseModel the models for it. TieredACL is ACL with the column tier, which OVN has since 23.06.
// DHCPRelay, and RelayingRouterPort with the column dhcp_relay, need OVN 24.09.
package nb
