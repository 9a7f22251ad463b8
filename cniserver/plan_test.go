// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"errors"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

func TestPlan(t *testing.T) {
	vf := func(change func(*vfio.Device)) *vfio.Device {
		d := &vfio.Device{Address: "0000:3b:10.2", VF: true, Driver: "iavf", Netdev: "ens1f0v2", PF: "0000:3b:00.0", IOMMUGroup: "7"}
		if change != nil {
			change(d)
		}
		return d
	}
	vfioBound := vf(func(d *vfio.Device) { d.Driver, d.Netdev = vfio.DriverVFIO, "" })
	guest, migrating := state.Workload{VM: "vm1"}, state.Workload{VM: "vm1", Migrating: true}
	for _, test := range []struct {
		name    string
		missing []string
		w       state.Workload
		device  *vfio.Device
		want    state.AddressSource
		passed  bool
		err     string
	}{
		{name: "a pod", want: state.SourcePodLease},
		{name: "a pod with a VF", device: vf(nil), want: state.SourcePodLease},
		{name: "a pod with a VF on vfio-pci", device: vfioBound, err: "for virtual machines"},
		{name: "a VM", w: guest, want: state.SourceDiscovered},
		{name: "a VM with a VF on vfio-pci", w: guest, device: vfioBound, want: state.SourceDiscovered, passed: true},
		{name: "a VM with a VF's interface", w: guest, device: vf(nil), want: state.SourceDiscovered},
		{name: "a VM that OVN answers", w: state.Workload{VM: "vm1", Answered: true}, device: vfioBound, want: state.SourceOVN, passed: true},
		{name: "the target of a migration", w: migrating, want: state.SourceMigration},
		{name: "the target of a migration with a VF on vfio-pci", w: migrating, device: vfioBound, want: state.SourceMigration, passed: true},
		{name: "an unprivileged node", missing: []string{"CAP_NET_ADMIN", "CAP_SYS_ADMIN"}, err: "unprivileged (it lacks CAP_NET_ADMIN, CAP_SYS_ADMIN)"},
		{name: "an unprivileged node with a VM", missing: []string{"CAP_NET_RAW"}, w: guest, err: "unprivileged"},
		{name: "a physical function", device: vf(func(d *vfio.Device) { d.VF, d.PF = false, "" }), err: "not a virtual function"},
		{name: "a VM with a physical function", w: guest, device: vf(func(d *vfio.Device) { d.VF, d.Driver = false, vfio.DriverVFIO }), err: "not a virtual function"},
		{name: "a VF without a driver", device: vf(func(d *vfio.Device) { d.Driver = "" }), err: "no driver"},
		{name: "a VF without an interface", device: vf(func(d *vfio.Device) { d.Netdev = "" }), err: "provides no network interface"},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, err := plan(test.missing, test.w, test.device)
			if got != test.want {
				t.Errorf("got %v, want %v", got, test.want)
			}
			if err == nil && test.device != nil && podif.NewDevice(test.device).Passed != test.passed {
				t.Errorf("passed through to a guest: %v", !test.passed)
			}
			if (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
				t.Errorf("got error %v, want one with %q", err, test.err)
			}
			if err != nil && test.device != nil && !strings.Contains(err.Error(), test.device.Address) {
				t.Errorf("error %q does not name the device", err)
			}
		})
	}
}

// TestStatusUnprivileged checks that STATUS fails on a node that refuses every ADD.
func TestStatusUnprivileged(t *testing.T) {
	s := &Server{cfg: Config{PluginType: "plugin"}, missing: []string{"CAP_NET_RAW"}}
	config := `{"cniVersion":"1.1.0","name":"lan","type":"plugin","netAttachDefName":"ns/lan","topology":"localnet","ipam":{"type":"dhcp"}}`
	err := s.status(t.Context(), call{config: []byte(config)})
	var f *cnierr.Error
	if !errors.As(err, &f) || f.Code != wire.ErrNotAvailable || !strings.Contains(err.Error(), "CAP_NET_RAW") {
		t.Errorf("got error %v", err)
	}
}
