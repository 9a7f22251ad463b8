// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/checktest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// TestIsDue checks which attachments are undone without a DEL. If a pod's network
// namespace can't be found, its interface must be gone from the node, or its device unused, too.
func TestIsDue(t *testing.T) {
	const pci = "0000:3b:10.2"
	handoffs, folder := cnitest.PassthroughVF(t, pci)
	proc := filepath.Join(folder, "../../../../proc")
	gone := filepath.Join(t.TempDir(), "netns")
	passed := func(phase, vm string) state.Attachment {
		return state.Attachment{State: phase, Netns: gone, ContainerID: "c1", IfName: "net1", HostIfName: "rep0", Endpoint: state.Endpoint{VM: vm, Device: &state.Device{PCI: pci, Passed: true}}}
	}
	there := passed(state.Live, "vm1")
	there.Netns = "/proc/self/ns/net"
	pair := passed(state.Live, "vm1")
	pair.Device, pair.HostIfName = nil, "no-such-link"
	unseen := passed(state.Live, "vm1")
	unseen.Netns = filepath.Join(gone, "elsewhere")
	rebooted := pair
	rebooted.Netns = unseen.Netns
	for _, test := range []struct {
		name string
		a    state.Attachment
		open bool
		want bool
	}{
		{"cut off", passed(state.Adding, "vm1"), true, true},
		{"to be undone", passed(state.Leaving, ""), true, true},
		{"of a pod", passed(state.Live, ""), false, true},
		{"in a directory that is not mounted", unseen, false, false},
		{"gone with its pair and its directory", rebooted, false, true},
		{"in place", there, false, false},
		{"gone", passed(state.Live, "vm1"), false, true},
		{"gone, but its guest runs", passed(state.Live, "vm1"), true, false},
		{"gone with its pair", pair, true, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.open {
				fd := filepath.Join(proc, "4711/fd")
				if err := errors.Join(os.MkdirAll(fd, 0o700), os.Symlink("/dev/vfio/7", filepath.Join(fd, "3"))); err != nil {
					t.Fatal(err)
				}
				defer os.RemoveAll(filepath.Join(proc, "4711"))
			}
			devices := podif.NewDevices(handoffs, cnitest.NewStore(t), nil, nil, nil)
			if got := (&backgroundRetrier{interfaces: podif.NewInterfaces(devices, nil)}).needsUndo(test.a); got != test.want {
				t.Errorf("due: %v", got)
			}
		})
	}
}

// TestRemovalIsRetried fails the first four attempts to remove an attachment, with a record and without one. The pauses
// between them must grow, however often the work is found again meanwhile.
func TestRemovalIsRetried(t *testing.T) {
	for name, recorded := range map[string]bool{"undo": true, "postponed DEL": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testRemovalIsRetried(t, recorded) })
		})
	}
}

func testRemovalIsRetried(t *testing.T, recorded bool) {
	records, postponed := cnitest.NewStore(t), wire.Postponed(t.TempDir())
	a := state.Attachment{State: state.Leaving, ContainerID: "c1", IfName: "net1"}
	on := wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}
	var mu sync.Mutex
	var attempts []time.Duration
	began := time.Now()
	attempt := func(got wire.Attachment) error {
		mu.Lock()
		defer mu.Unlock()
		attempts = append(attempts, time.Since(began))
		if len(attempts) <= 4 {
			return errors.New("the database is down")
		}
		return errors.Join(records.Delete(state.Key(got.ContainerID, got.IfName)), postponed.Delete(got))
	}
	r := &backgroundRetrier{attachments: records, postponed: postponed, log: slog.New(slog.DiscardHandler)}
	var err error
	if recorded {
		r.undo = func(context.Context, state.Attachment) error { return attempt(on) }
		err = records.Put(a.Key(), a)
	} else {
		r.remove = func(_ context.Context, got wire.Attachment) error { return attempt(got) }
		err = postponed.Put(on)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &Attacher{attachments: records, retries: r}
	r.reconciler = checktest.Run(t, records, checktest.Named(t, s.Checks(), checkRemoval))
	r.retrySoon(a.Key())
	for range 30 {
		time.Sleep(1100 * time.Millisecond)
		r.reconciler.Survey()
		r.reconciler.Start(checkRemoval, a.Key())
	}
	mu.Lock()
	defer mu.Unlock()
	want := []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second, 16 * time.Second}
	if !slices.Equal(attempts, want) {
		t.Errorf("attempts after %v, want %v", attempts, want)
	}
}
