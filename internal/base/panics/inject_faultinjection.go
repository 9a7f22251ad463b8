//go:build faultinjection

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package panics

import (
	"os"
	"path"
	"slices"
	"strings"
)

// injector returns a function that looks a moment up in the file that OVN_DHCP_IPAM_PANICS names, or nil without that
// variable. Each line of the file is a pattern for path.Match. A test can change the file while the daemon runs.
func injector() func(moment string) bool {
	file := os.Getenv("OVN_DHCP_IPAM_PANICS")
	if file == "" {
		return nil
	}
	return func(moment string) bool {
		patterns, _ := os.ReadFile(file) // a missing file asks for no panics
		return slices.ContainsFunc(strings.Split(string(patterns), "\n"), func(pattern string) bool {
			matches, _ := path.Match(pattern, moment)
			return matches
		})
	}
}
