// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package granttext names and writes the NetworkGrants that commands and messages propose.
package granttext

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

var word = regexp.MustCompile(`[a-z0-9]+`)

// Name returns a valid name that begins with the words of prefix. It ends with a hash of the grant's spec, so that
// applying a proposal replaces no other grant.
func Name(prefix, spec string) string {
	words := word.FindAllString(fmt.Sprintf("%.100s", strings.ToLower(prefix)), -1)
	return strings.Join(append(words, fmt.Sprintf("%.3x", sha256.Sum256([]byte(spec)))), "-")
}
