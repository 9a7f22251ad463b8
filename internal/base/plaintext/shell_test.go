// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import "testing"

// TestShellLine checks that arguments are quoted for a shell, since tenants choose the names of networks.
func TestShellLine(t *testing.T) {
	if got, want := ShellLine([]string{"ovn-trace", "--ct=new", "a'; rm -rf /; '"}), `ovn-trace --ct=new 'a'\''; rm -rf /; '\'''`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
