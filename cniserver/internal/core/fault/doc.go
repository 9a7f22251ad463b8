// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package fault injects faults for tests. With the build tag faultinjection, the daemon fails, panics or is
// killed before or after any step of an ADD or its undo, as OVN_DHCP_IPAM_FAULT says. TestFaults in test/e2e
// goes through all of these moments. Other builds inject nothing.
package fault
