// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

func TestChooseSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("own", 0o700); err != nil {
		t.Fatal(err)
	}
	const own, shared = "own/socket", "shared"
	expect := func(when, want string, err error) {
		t.Helper()
		if got := chooseSocket(own, shared); err != nil || got != want {
			t.Fatalf("%s: got %s, want %s; error: %v", when, got, want, err)
		}
	}
	expect("beside OVN-Kubernetes", own, os.WriteFile(shared, nil, 0o600))
	expect("in its place", shared, os.WriteFile(shared+plugintype.SocketMark, nil, 0o600))
	expect("while the daemon restarts", shared, os.Remove(shared))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: own})
	expect("with a daemon of its own", own, err)
	listener.SetUnlinkOnClose(false)
	expect("when that one has crashed", own, listener.Close())
	expect("when it has left only its mark", own, os.Rename(own, own+plugintype.SocketMark))
	expect("when its files are deleted", shared, os.Remove(own+plugintype.SocketMark))
}

// TestLeftoverSocket has an installation of the default type follow one of the type ovn-dhcp.
func TestLeftoverSocket(t *testing.T) {
	for name, c := range map[string]struct {
		// end is what has become of the daemon of the type ovn-dhcp.
		end  func(*net.UnixListener) error
		want string
	}{
		"it has stopped": {(*net.UnixListener).Close, "shared"},
		"it was killed":  {func(l *net.UnixListener) error { l.SetUnlinkOnClose(false); return l.Close() }, "shared"},
		"it still runs":  {func(*net.UnixListener) error { return nil }, "own/socket"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			must(os.Mkdir("own", 0o700))
			listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: "own/socket"})
			must(err)
			defer listener.Close()
			must(os.WriteFile("own/socket"+plugintype.SocketMark, nil, 0o600))
			must(c.end(listener))
			must(os.Chtimes("own", time.Time{}, time.Now().Add(-time.Minute)))
			must(os.WriteFile("shared"+plugintype.SocketMark, nil, 0o600))
			if got := chooseSocket("own/socket", "shared"); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
