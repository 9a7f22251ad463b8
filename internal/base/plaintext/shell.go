// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import "regexp"

// plainName is short enough for a command to fit at the end of a shortened message.
var plainName = regexp.MustCompile(`^\w[\w./-]{0,159}$`)

// Argument returns a name for a command that is part of a message. It returns the placeholder instead if the name is long,
// looks like a flag or needs quotes, which would not survive when the message is wrapped or shortened.
func Argument(name, placeholder string) string {
	if !plainName.MatchString(name) {
		return placeholder
	}
	return name
}
