// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command kubectl-ovn_dhcp is the kubectl plugin "kubectl ovn-dhcp". It has no daemons, so it also builds for
// macOS and Windows.
package main

import (
	"os"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
)

func main() {
	os.Exit(cli.Main(cli.Plugin))
}
