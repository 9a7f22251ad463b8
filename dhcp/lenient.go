// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import "time"

// sendsHostName reports whether the client's host name is one that it may send.
func (c Config) sendsHostName() bool {
	return validName(c.HostName) || c.Lenient && len(c.HostName) <= 255
}

// defaultLeaseTime returns the time of a lease for which the server names none; 0 if the client refuses such a lease.
func (c Config) defaultLeaseTime() time.Duration {
	if c.Lenient {
		return time.Hour
	}
	return 0
}
