// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"

	"golang.org/x/term"
)

// outputWidth returns the length of the longest line of prose to print.
func outputWidth() int {
	const narrowest, widest = 80, 160
	width, _, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil || width == 0 {
		return widest
	}
	return min(max(width, narrowest), widest)
}
