// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
)

// Package flag accepts a flag with one dash or two, but prints one. The other commands and the manual have two,
// so this file adds the second dash to what that package prints.

// help returns the help of a daemon's command.
func (o *options) help() string {
	var flags strings.Builder
	previous := o.set.Output()
	o.set.SetOutput(&flags)
	o.set.PrintDefaults()
	o.set.SetOutput(previous)
	list := strings.ReplaceAll("\n"+flags.String(), "\n  -", "\n  --")
	return fmt.Sprintf("%s\n\nUsage: %s %s [FLAGS]\n\nFlags:%s", o.about, cli.Program, o.usage, list)
}

// beforeFlagName matches an error of package flag up to the flag's name. It skips a quoted value, which may hold any text.
var beforeFlagName = regexp.MustCompile(`^(flag provided but not defined:|flag needs an argument:|invalid (boolean )?value "(\\.|[^"\\])*" for( flag)?) -`)

// withTwoDashes returns the text of an error of package flag, with two dashes before the flag's name.
func withTwoDashes(err error) string {
	return beforeFlagName.ReplaceAllString(err.Error(), "${0}-")
}
