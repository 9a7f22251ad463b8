// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"net"
	"os"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

func TestChooseSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	expect := func(when, want string, err error) {
		t.Helper()
		if got := chooseSocket("own", "shared"); err != nil || got != want {
			t.Fatalf("%s: got %s, want %s; error: %v", when, got, want, err)
		}
	}
	expect("beside OVN-Kubernetes", "own", os.WriteFile("shared", nil, 0o600))
	expect("in its place", "shared", os.WriteFile("shared"+plugintype.SocketMark, nil, 0o600))
	expect("while the daemon restarts", "shared", os.Remove("shared"))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: "own"})
	expect("with a daemon of its own", "own", err)
	listener.SetUnlinkOnClose(false)
	expect("when that one has crashed", "own", listener.Close())
	expect("when it has left only its mark", "own", os.Rename("own", "own"+plugintype.SocketMark))
	expect("when it is removed", "shared", os.Remove("own"+plugintype.SocketMark))
}
