// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cniresult builds the CNI result of an ADD, and reads the results of other plugins.
package cniresult
