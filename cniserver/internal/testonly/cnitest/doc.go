// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cnitest contains the fixtures that the tests of cniserver and its internal packages share.
package cnitest
