// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package models is the root of the OVSDB models, which libovsdb's modelgen generates for the tables
// in use. Each folder has the schema of the oldest supported version: OVN 23.03 for nb and sb, Open
// vSwitch 3.1 for ovs. Only the columns in use are monitored, so newer servers serve the same models.
package models

//go:generate go run ./generate
