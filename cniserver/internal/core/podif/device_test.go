// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestFindInterfaceOfDevice checks that a device's interface is found even if it was renamed.
func TestFindInterfaceOfDevice(t *testing.T) {
	const parent = "0000:3b:10.2"
	link := func(name, parent string) netlink.Link {
		return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name, ParentDev: parent}}
	}
	for _, test := range []struct {
		name   string
		parent string
		links  []netlink.Link
		want   string
	}{
		{"by its device, whatever its name", parent, []netlink.Link{link("net1", ""), link("dev7", parent)}, "dev7"},
		{"another device's of the name", parent, []netlink.Link{link("net1", "0000:3b:10.3")}, ""},
		{"no device's of the name", parent, []netlink.Link{link("net1", "")}, ""},
		{"by its name, where the kernel does not say more", "", []netlink.Link{link("eth0", ""), link("net1", "")}, "net1"},
		{"a device's of the name, where it had none", "", []netlink.Link{link("net1", parent)}, ""},
		{"not there", "", []netlink.Link{link("eth0", "")}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			interrupted := true
			got, err := findDeviceLink(&state.Device{Parent: test.parent}, func() ([]netlink.Link, error) {
				if interrupted {
					interrupted = false
					return nil, netlink.ErrDumpInterrupted
				}
				return test.links, nil
			}, "net1")
			if err != nil {
				t.Fatal(err)
			}
			name := ""
			if got != nil {
				name = got.Attrs().Name
			}
			if name != test.want {
				t.Errorf("got %q, want %q", name, test.want)
			}
		})
	}
}

// TestDeviceInfoDisagrees checks that an ADD fails if the device
// plugin names another device than the configuration does.
func TestDeviceInfoDisagrees(t *testing.T) {
	info := wire.DeviceInfo{PCI: &wire.PCIDevice{Address: "0000:3b:10.3"}}
	for _, deviceID := range []string{"0000:3b:10.2", ""} {
		var f *cnierr.Error
		if d, err := (&Devices{}).Find(t.Context(), deviceID, info); d != nil || !errors.As(err, &f) || f.Code != 7 {
			t.Errorf("%q: got %v, error %v", deviceID, d, err)
		}
	}
}

func TestTransitNames(t *testing.T) {
	a, b := temporaryLinkName("0000:3b:10.2"), temporaryLinkName("0000:3b:10.3")
	if a == b || len(a) > netdev.MaxNameLen {
		t.Errorf("%s and %s", a, b)
	}
}

// TestDeviceOfAnother checks that an ADD takes a device from an older attachment only if that no longer needs it.
func TestDeviceOfAnother(t *testing.T) {
	const pci = "0000:3b:10.2"
	running, ended := cnitest.Launcher("running", 0, ""), cnitest.Completed(cnitest.Launcher("ended", 0, ""))
	leaving := cnitest.Launcher("leaving", 0, "")
	leaving.DeletionTimestamp = &metav1.Time{Time: time.Now()}
	for _, test := range []struct {
		name  string
		older state.Attachment
		want  string
	}{
		{"of a running pod", state.Attachment{State: state.Live, Pod: "running", UID: running.UID}, "in use by pod ns/running"},
		{"being given to a running pod", state.Attachment{State: state.Adding, Pod: "running", UID: running.UID}, "in use by pod ns/running"},
		{"detached from a running pod", state.Attachment{State: state.Leaving, Pod: "running", UID: running.UID}, ""},
		{"of an earlier sandbox", state.Attachment{State: state.Live, Pod: "pod", UID: "uid", ContainerID: "earlier"}, ""},
		{"of the same sandbox", state.Attachment{State: state.Live, Pod: "pod", UID: "uid", ContainerID: "new"}, "in use by pod ns/pod"},
		{"of a completed pod", state.Attachment{State: state.Live, Pod: "ended", UID: ended.UID}, ""},
		{"of a pod on its way out", state.Attachment{State: state.Live, Pod: "leaving", UID: leaving.UID}, ""},
		{"of a pod that is gone", state.Attachment{State: state.Live, Pod: "gone", UID: "gone"}, ""},
		{"of an earlier pod of the name", state.Attachment{State: state.Live, Pod: "running", UID: "earlier"}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			records := cnitest.NewStore(t)
			d := &Devices{attachments: records, pods: podapi.NewReader(cnitest.Pods{running, ended, leaving}, podnet.Annotation, "")}
			older := test.older
			older.Namespace, older.ContainerID, older.Sequence = "ns", cmp.Or(older.ContainerID, "old"), 1
			older.IfName, older.Device = "net1", &state.Device{PCI: pci, Passed: true}
			a := state.Attachment{State: state.Adding, Namespace: "ns", Pod: "pod", UID: "uid", ContainerID: "new", IfName: "net2", Sequence: 2, Endpoint: state.Endpoint{Device: &state.Device{PCI: pci}}}
			for _, a := range []state.Attachment{older, a} {
				if err := records.Put(a.Key(), a); err != nil {
					t.Fatal(err)
				}
			}
			// A call works on the older attachment until it is interrupted.
			working, end := context.WithCancel(t.Context())
			defer end()
			unlock, err := records.Lock(t.Context(), older.Key(), func(error) { end() })
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				<-working.Done()
				unlock()
			}()
			err = d.takeOver(t.Context(), a)
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got error %v, want %q", err, test.want)
			}
			if over := working.Err() != nil; over != (test.want == "") {
				t.Errorf("the older call was ended: %v", over)
			}
		})
	}
}

// TestDeviceTaken checks that a DEL gives its device back unless a newer attachment has already taken it.
func TestDeviceTaken(t *testing.T) {
	for _, test := range []struct {
		name  string
		other state.Attachment
		want  bool
	}{
		{"taken", state.Attachment{Sequence: 2, State: state.Live, Endpoint: state.Endpoint{Device: &state.Device{MAC: "02:00:00:00:00:01"}}}, true},
		{"passed to a guest", state.Attachment{Sequence: 2, State: state.Live, Endpoint: state.Endpoint{Device: &state.Device{Passed: true}}}, true},
		{"to be taken", state.Attachment{Sequence: 2, State: state.Adding, Endpoint: state.Endpoint{Device: &state.Device{}}}, false},
		{"to be given back", state.Attachment{Sequence: 2, State: state.Leaving, Endpoint: state.Endpoint{Device: &state.Device{MAC: "02:00:00:00:00:01"}}}, false},
		{"an older one", state.Attachment{Sequence: 0, State: state.Live, Endpoint: state.Endpoint{Device: &state.Device{MAC: "02:00:00:00:00:01"}}}, false},
	} {
		records := cnitest.NewStore(t)
		test.other.Device.PCI = "0000:3b:10.2"
		if err := records.Put("other", test.other); err != nil {
			t.Fatal(err)
		}
		d := &Devices{attachments: records}
		if got := d.HasNewerOwner(state.Attachment{Sequence: 1, Endpoint: state.Endpoint{Device: &state.Device{PCI: "0000:3b:10.2"}}}); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}

// TestPassed checks that a device only counts as passed to guests while it is bound and pinned to vfio-pci.
func TestPassed(t *testing.T) {
	const pci = "0000:3b:10.2"
	for _, test := range []struct {
		name, file string
		change     func(path string) error
		want       string
	}{
		{"as it was left", "driver", func(string) error { return nil }, ""},
		{"without a driver", "driver", os.Remove, `has driver ""`},
		{"with a NIC driver", "driver", func(path string) error {
			return errors.Join(os.Remove(path), os.Symlink("../../drivers/iavf", path))
		}, `has driver "iavf"`},
		{"pinned to none", "driver_override", func(path string) error { return os.WriteFile(path, []byte("(null)\n"), 0) }, `driver_override ""`},
		{"pinned to another", "driver_override", func(path string) error { return os.WriteFile(path, []byte("iavf\n"), 0) }, `driver_override "iavf"`},
		{"gone", "", os.RemoveAll, "no such file"},
	} {
		t.Run(test.name, func(t *testing.T) {
			handoffs, folder := cnitest.PassthroughVF(t, pci)
			if err := test.change(filepath.Join(folder, test.file)); err != nil {
				t.Fatal(err)
			}
			err := (&Devices{handoffs: handoffs}).CheckPassthrough(t.Context(), pci)
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got error %v, want %q", err, test.want)
			}
		})
	}
}
