// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"os/exec"
)

// Command returns a command that runs in the guest's Netns, even after a migration to another lab.
func (g *Guest) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return g.lab.InNetns(ctx, g.Netns, name, args...)
}
