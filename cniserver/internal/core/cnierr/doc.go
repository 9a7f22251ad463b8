// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cnierr gives errors their CNI error codes, and formats the mismatches that a CHECK reports. Each error with a
// code needs a comment with its remedy, from which cmd/internal/referencegen writes docs/reference/errors.md.
package cnierr
