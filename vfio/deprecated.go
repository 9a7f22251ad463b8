// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vfio

import (
	"cmp"
	"time"
)

// timeoutOf returns the time that a step may take: Timeout, unless a deprecated field replaces it.
func (c Config) timeoutOf(s step) time.Duration {
	if s == stepRelease || s == stepUnbind {
		return cmp.Or(c.UnbindTimeout, c.Timeout)
	}
	return cmp.Or(c.BindTimeout, c.Timeout)
}
