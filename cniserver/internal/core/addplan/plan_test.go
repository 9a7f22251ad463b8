// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// plainInput returns the input for a pod with a veth pair on a network with default settings.
func plainInput() Input {
	return Input{Conf: &podnet.NetConf{}, Pod: &corev1.Pod{}, MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, node: nodeFacts{hasIPv6: true}}
}

// TestPlanAddressKind checks the kind that each combination of settings gives, and the flags that older daemons read.
func TestPlanAddressKind(t *testing.T) {
	type setting func(*Input)
	vm := func(in *Input) { in.Guest.VM = "vm1" }
	plugin := func(in *Input) { in.node.dhcpPlugin = "/opt/cni/bin/dhcp" }
	answer := func(in *Input) { in.Conf.DHCP.Answer = podnet.AnswerOVN }
	ipv6Only := func(in *Input) { in.Conf.DHCP.IPv4, in.Conf.DHCP.IPv6 = podnet.IPv4Off, podnet.IPv6SLAAC }
	noServer := func(in *Input) { in.Conf.DHCP.IPv4 = podnet.IPv4Static }
	static := func(in *Input) {
		annotations := map[string]string{"k8s.v1.cni.cncf.io/networks": "lan", selection.StaticAnnotation: `{"lan": ["192.0.2.7"]}`}
		in.Request.selections = selection.Parse(annotations, "ns")
		in.Request.NADKey = "ns/lan"
	}
	migratesWith := func(source podnet.Entry) setting {
		return func(in *Input) {
			in.Guest = state.Guest{Workload: state.Workload{VM: "vm1", Migrating: true}, SourcePod: "source", Entry: source}
		}
	}
	answered := podnet.Entry{DHCP: podnet.DHCPStatus{Answer: &podnet.Answer{}}}
	granted := answered
	granted.Static = &podnet.Static{Addrs: []netip.Addr{netip.MustParseAddr("192.0.2.7")}}
	for _, test := range []struct {
		name     string
		settings []setting
		want     state.AddressKind
		answered bool
	}{
		{"a pod ignores ipam.answer", []setting{answer}, state.PodDHCP, false},
		{"a pod with the dhcp plugin", []setting{plugin}, state.PodExternalDHCP, false},
		{"a static pod with the dhcp plugin", []setting{plugin, static}, state.Static, false},
		{"an IPv6-only pod with the dhcp plugin", []setting{plugin, ipv6Only}, state.NoIPv4, false},
		{"a VM ignores the dhcp plugin", []setting{vm, plugin}, state.GuestDHCP, false},
		{"a VM with ipam.answer", []setting{vm, answer}, state.GuestOVN, true},
		{"a static VM", []setting{vm, static}, state.Static, true},
		{"an IPv6-only VM", []setting{vm, ipv6Only}, state.NoIPv4, false},
		{"a VM without a server", []setting{vm, noServer}, state.GuestChosen, false},
		{"a static VM without a server", []setting{vm, noServer, static}, state.Static, true},
		{"a static pod without a server", []setting{plugin, noServer, static}, state.Static, false},
		{"a migration after the server was removed", []setting{migratesWith(podnet.Entry{}), noServer}, state.GuestDHCP, false},
		{"a migration after a server was added", []setting{migratesWith(podnet.Entry{DHCP: podnet.DHCPStatus{StaticOnly: true}})}, state.GuestChosen, false},
		{"a migration after ipam.answer was set", []setting{migratesWith(podnet.Entry{}), answer}, state.GuestDHCP, false},
		{"a migration after ipam.answer was removed", []setting{migratesWith(answered)}, state.GuestOVN, true},
		{"a migration after IPv4 was turned off", []setting{migratesWith(podnet.Entry{}), ipv6Only}, state.GuestDHCP, false},
		{"a migration after IPv4 was turned on", []setting{migratesWith(podnet.Entry{DHCP: podnet.DHCPStatus{IPv6Only: true}})}, state.NoIPv4, false},
		{"a migration after a static address was added", []setting{migratesWith(podnet.Entry{}), static}, state.GuestDHCP, false},
		{"a migration after the static address was removed", []setting{migratesWith(granted)}, state.Static, true},
	} {
		in := plainInput()
		for _, set := range test.settings {
			set(&in)
		}
		a, _, err := Plan(in)
		if err != nil {
			t.Errorf("%s: %v", test.name, err)
			continue
		}
		if a.PlannedKind() != test.want || a.Answered != test.answered || a.IPv6Only != (test.want == state.NoIPv4) || a.External != nil {
			t.Errorf("%s: got %v with the record %+v, want %v", test.name, a.PlannedKind(), a.Attachment, test.want)
		}
	}
}

// TestPodNeedsStaticAddressWithoutServer checks the error for a pod that would need a lease, whoever would acquire it.
func TestPodNeedsStaticAddressWithoutServer(t *testing.T) {
	for _, dhcpPlugin := range []string{"", "/opt/cni/bin/dhcp"} {
		in := plainInput()
		in.Conf.DHCP.IPv4 = podnet.IPv4Static
		in.node.dhcpPlugin = dhcpPlugin
		_, _, err := Plan(in)
		if err == nil || !strings.Contains(err.Error(), "ipam.ipv4 is static") || !strings.Contains(err.Error(), selection.StaticAnnotation) {
			t.Errorf("with the plugin %q: got %v, want an error that names the field and the annotation", dhcpPlugin, err)
		}
	}
}

// TestPlanStations checks that an ADD rejects an explicit request for stations where the node can't see their DHCP messages.
func TestPlanStations(t *testing.T) {
	const explicit = `{"lan": {"stations": 2}}`
	vf := &vfio.Device{Address: "0000:3b:10.2", VF: true, Driver: "iavf", Netdev: "ens1f0v2", PF: "0000:3b:00.0", IOMMUGroup: "7"}
	passedThrough := *vf
	passedThrough.Driver, passedThrough.Netdev = vfio.DriverVFIO, ""
	for name, test := range map[string]struct {
		request                    string
		vf                         *vfio.Device
		learnOff, target, rejected bool
	}{
		"a veth pair":                 {request: explicit},
		"a virtual function":          {request: explicit, vf: vf, rejected: true},
		"one that is passed through":  {request: explicit, vf: &passedThrough, rejected: true},
		"learn: off":                  {request: explicit, learnOff: true, rejected: true},
		"the target of a migration":   {request: explicit, learnOff: true, target: true},
		"all, on a virtual function":  {request: "true", vf: vf},
		"all, with learn: off":        {request: "true", learnOff: true},
		"routing with learn: off too": {request: `{"lan": {"routedPrefixes": ["10.8.0.0/16"]}}`, learnOff: true},
	} {
		in := plainInput()
		in.Guest.VM, in.Guest.Target, in.vf = "vm1", test.target, test.vf
		in.Request.NADKey = "ns/lan"
		in.Request.selections = selection.Parse(map[string]string{podnet.SelectionAnnotation: "lan", selection.ApplianceAnnotation: test.request}, "ns")
		if test.learnOff {
			in.Conf.Learn = podnet.LearnOff
		}
		_, _, err := Plan(in)
		if (err != nil) != test.rejected || err != nil && !strings.Contains(err.Error(), "DHCP clients behind the VM's NIC on ns/lan need") {
			t.Errorf("%s: got the error %v, want a rejection: %t", name, err, test.rejected)
		}
	}
}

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
		answer  bool
		want    state.AddressKind
		passed  bool
		err     string
	}{
		{name: "a pod", want: state.PodDHCP},
		{name: "a pod with a VF", device: vf(nil), want: state.PodDHCP},
		{name: "a pod with a VF on vfio-pci", device: vfioBound, err: "for virtual machines"},
		{name: "a VM", w: guest, want: state.GuestDHCP},
		{name: "a VM with a VF on vfio-pci", w: guest, device: vfioBound, want: state.GuestDHCP, passed: true},
		{name: "a VM with a VF's interface", w: guest, device: vf(nil), want: state.GuestDHCP},
		{name: "a VM that OVN answers", w: guest, answer: true, device: vfioBound, want: state.GuestOVN, passed: true},
		{name: "the target of a migration", w: migrating, want: state.GuestDHCP},
		{name: "the target of a migration with a VF on vfio-pci", w: migrating, device: vfioBound, want: state.GuestDHCP, passed: true},
		{name: "an unprivileged node", missing: []string{"CAP_NET_ADMIN", "CAP_SYS_ADMIN"}, err: "unprivileged (it lacks CAP_NET_ADMIN, CAP_SYS_ADMIN)"},
		{name: "an unprivileged node with a VM", missing: []string{"CAP_NET_RAW"}, w: guest, err: "unprivileged"},
		{name: "a physical function", device: vf(func(d *vfio.Device) { d.VF, d.PF = false, "" }), err: "not a virtual function"},
		{name: "a VM with a physical function", w: guest, device: vf(func(d *vfio.Device) { d.VF, d.Driver = false, vfio.DriverVFIO }), err: "not a virtual function"},
		{name: "a VF without a driver", device: vf(func(d *vfio.Device) { d.Driver = "" }), err: "no driver"},
		{name: "a VF without an interface", device: vf(func(d *vfio.Device) { d.Netdev = "" }), err: "provides no network interface"},
	} {
		t.Run(test.name, func(t *testing.T) {
			in := plainInput()
			in.node.missingCapabilities = test.missing
			in.Guest.Workload = test.w
			in.vf = test.device
			if test.answer {
				in.Conf.DHCP.Answer = podnet.AnswerOVN
			}
			a, _, err := Plan(in)
			if err == nil && (a.PlannedKind() != test.want || a.Guest.Migrating != test.w.Migrating) {
				t.Errorf("got %v, migrating %v; want %v", a.PlannedKind(), a.Guest.Migrating, test.want)
			}
			if err == nil && a.IsPassthrough() != test.passed {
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
