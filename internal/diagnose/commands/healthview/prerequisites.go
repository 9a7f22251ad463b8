// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// warnings returns the warnings about the cluster's settings. They are wrapped, because they end with what to change.
func (s Screen) warnings() (lines []string) {
	for _, warning := range s.Warnings {
		wrapped := plaintext.Wrap("Warning:    ", warning, s.Width)
		lines = append(lines, strings.Split(strings.TrimSuffix(wrapped, "\n"), "\n")...)
	}
	return lines
}

// prerequisites returns the lines about Multus, and about the checks of preflight that could not be repeated.
func (s Screen) prerequisites() []string {
	if s.NamespaceIsolation == nil {
		return nil
	}
	isolation := plaintext.Wrap("Multus:     ", "namespace isolation is "+s.NamespaceIsolation.String(), s.Width)
	lines := strings.Split(strings.TrimSuffix(isolation, "\n"), "\n")
	return append(lines, s.listed("not checked", s.UncheckedPrerequisites)...)
}
