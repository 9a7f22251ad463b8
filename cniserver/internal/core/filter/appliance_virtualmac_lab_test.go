//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"bytes"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// experimentalEtherType is reserved for local experiments (IEEE 802).
const experimentalEtherType = 0x88b5

// TestBackupFilter moves a virtual MAC address between a guest and another member, after KubeVirt's rename.
func TestBackupFilter(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	virtual, client, group := net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}, net.HardwareAddr{2, 0, 0, 0, 0, 9}, net.HardwareAddr{1, 0, 0x5e, 0, 0, 18}
	a := cnitest.EnterPod(t, 1500, 0)
	a.VM, a.HostIfName = "vm1", "other"
	granted := podnet.Privileges{VirtualMACs: []string{virtual.String()}}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: granted}}}
	newTestNode(t).apply(a)
	must(kubevirt.Bridge(a.Netns, a.IfName))
	port := kubevirt.LinksOf(a.IfName).Port
	cnitest.RunIP(t, "link set", port, "nomaster") // so that its socket gets what the bridge would
	cnitest.RunIP(t, "link set", port, "up")
	// Unlike a socket for ETH_P_ALL, these read after the filter.
	guest, network := listenFor(t, port, experimentalEtherType), listenFor(t, "other", experimentalEtherType)
	send := func(at *packet.Conn, to, from net.HardwareAddr) {
		_, err := at.WriteTo(slices.Concat(to, from, bigEndian(experimentalEtherType), make([]byte, 46)), &packet.Addr{HardwareAddr: to})
		must(err)
	}
	// guestGets sends a frame for the virtual MAC address and a marker. On one processor, a veth pair keeps their order.
	guestGets := func() (got bool) {
		send(network, virtual, client)
		send(network, client, client)
		must(guest.SetReadDeadline(time.Now().Add(time.Minute)))
		for frame := make([]byte, 100); !bytes.HasPrefix(frame, client); {
			_, _, err := guest.ReadFrom(frame)
			must(err)
			got = got || bytes.HasPrefix(frame, virtual)
		}
		return got
	}
	var processor unix.CPUSet
	must(unix.SchedGetaffinity(0, &processor))
	for cpu := 0; processor.Count() > 1; cpu++ {
		processor.Clear(cpu)
	}
	must(unix.SchedSetaffinity(0, &processor)) // EnterPod has locked the thread, which ends with the test

	if !guestGets() {
		t.Error("the guest gets no frame although no other member has the address")
	}
	for range 3 {
		// The entry would expire if this process stalled, so the other member keeps advertising.
		poll.Eventually(t, poll.True("the backup to get no frame, also after a repair of the rules", func() bool {
			send(network, group, virtual)
			newTestNode(t).apply(a)
			return !guestGets()
		}))
		send(guest, group, virtual)
		if !guestGets() {
			t.Error("the new master gets no frame after its first advertisement")
		}
	}
}
