//go:build !linux

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import "errors"

// updateFile is only for the daemons, which run on Linux.
func updateFile(string, []byte) error { return errors.ErrUnsupported }
