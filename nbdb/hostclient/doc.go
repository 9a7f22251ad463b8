// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package hostclient lets the controller use the libovsdb client of its host program, in place of a
// connection of its own:
//
//	controller.Config{NBClient: hostclient.New(nbClient), ...}
//
// It is for github.com/ovn-org/libovsdb. The module in the folder ovnkube has the same for
// github.com/ovn-kubernetes/libovsdb.
package hostclient

//go:generate sh ovnkube/generate.sh
