// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derivation

import (
	"fmt"
	"strings"
)

// FirstFew returns a list as a text that fits into the column of a table.
func FirstFew[T any](list []T) string {
	const shown = 3
	var texts []string
	for _, element := range list[:min(len(list), shown)] {
		texts = append(texts, fmt.Sprint(element))
	}
	if len(list) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(texts, ","), len(list)-shown)
	}
	return strings.Join(texts, ",")
}
