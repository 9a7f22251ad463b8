// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package tenancy has the property test that one tenant's objects can't stop or change another's.
//
// It generates sequences of changes by two tenants, and plays them through package derive. Maps stand in for the API
// server and the northbound database, so that a sequence costs milliseconds. The controller's own loop, several zones
// and lost rows are left to TestIncrementalMatchesFullSync in package controller.
package tenancy
