// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import "strings"

// ShellLine returns a command for a shell. It quotes words, since tenants choose the names of networks.
func ShellLine(command []string) string {
	quoted := make([]string, len(command))
	for i, word := range command {
		if quoted[i] = word; strings.Trim(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=.") != "" {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
