// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// unchecked returns a paragraph for each check that a daemon can't make.
func (s Screen) unchecked() (lines []string) {
	for _, u := range s.Unchecked {
		named := len(u.Pods)
		if s.isBrief() {
			named = 1
		}
		text := fmt.Sprintf("%s is not checked: %s (pod %s)", u.Name, u.Why, plaintext.FirstFew(u.Pods, named))
		paragraph := plaintext.Wrap("Checks:     ", text, s.Width)
		lines = append(lines, strings.Split(strings.TrimSuffix(paragraph, "\n"), "\n")...)
	}
	return lines
}
