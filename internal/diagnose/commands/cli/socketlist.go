// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"slices"
	"strings"
)

// socketList is the value of a flag that names Unix sockets, separated by commas.
type socketList string

func (l *socketList) String() string { return string(*l) }

func (*socketList) Type() string { return "string" }

// Set rejects an empty path in a list, as an unset shell variable leaves it.
func (l *socketList) Set(value string) error {
	if value != "" && slices.Contains(strings.Split(value, ","), "") {
		return errors.New("the list has an empty path")
	}
	*l = socketList(value)
	return nil
}
