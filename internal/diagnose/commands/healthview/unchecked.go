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
		named := 1
		if s.Full {
			named = len(u.Pods)
		}
		text := fmt.Sprintf("%s is not checked: %s (pod %s)", u.Name, u.Why, plaintext.FirstFew(u.Pods, named))
		paragraph := plaintext.Wrap("Checks:     ", text, s.Width)
		lines = append(lines, strings.Split(strings.TrimSuffix(paragraph, "\n"), "\n")...)
	}
	return lines
}
