//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// senderOn returns a function that sends frames on an interface.
func senderOn(t *testing.T, ifname string) func([]byte) {
	s, err := rawlink.Listen(ifname, 1<<10, reject())
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return func(frame []byte) {
		_, err := s.Write(frame)
		must(t, err)
	}
}

// TestFilterLab sends each frame in both directions, because only a received one has its tag in the auxiliary data.
func TestFilterLab(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	s, err := openSocket()
	must(t, err)
	defer s.file.Close()
	index, err := s.indexOf("net1")
	must(t, err)
	marker := ether.WithVLANTag(dhcpFor(ownMAC, ownMAC, ownMAC, 99), ownVLAN)
	for _, from := range []string{"net1", "other"} {
		send := senderOn(t, from)
		passes := func(frame []byte) (passed bool) {
			send(frame)
			send(marker)
			for {
				s.wait(poll.Timeout)
				p, ok, err := s.read()
				if !ok || p.length != len(p.data) || time.Since(p.time) > poll.Timeout {
					t.Fatalf("read %+v: %v", p, err)
				}
				if bytes.Equal(p.data, marker) {
					return passed
				}
				passed = passed || bytes.Equal(p.data, frame) && p.isOutgoing == (from == "net1")
			}
		}
		for _, all := range []bool{false, true} {
			must(t, s.setFilter(newSelection(all, portIndex, index).filter()))
			for name, f := range segmentFrames() {
				const priority = 5 << 13
				kind := capture.ReadHeaders(f.frame).Kind
				if got := passes(ether.WithVLANTag(f.frame, priority|ownVLAN)); got != (f.isWanted(all) || kind != capture.Other) {
					t.Errorf("%s from %s, all frames %v: passes %v", name, from, all, got)
				}
				if got := passes(ether.WithVLANTag(f.frame, ownVLAN+1)); got != (kind == capture.DHCP) {
					t.Errorf("%s from %s on another VLAN, all frames %v: passes %v", name, from, all, got)
				}
			}
		}
		for _, macs := range []int{maxFilteredMACs - 2, maxFilteredMACs} {
			large := newSelection(true, portIndex, index)
			for i := range trunk.MaxVLANs {
				on := state.Segment{PhysicalNetwork: "physnet", VLAN: 200 + i}
				large.ports = append(large.ports, &port{index: 2000 + i, segment: on, mac: capture.MAC{2, 0, 0x90, 0, 0, byte(i % macs)}})
			}
			must(t, s.setFilter(large.filter()))
			if !passes(ether.WithVLANTag(data(routerMAC, ownMAC), ownVLAN)) {
				t.Errorf("the filter for %d further MAC addresses loses a frame", macs)
			}
		}
	}
}

// newCapturer returns the Capturer of a node with one pod, which sends on net1.
func newCapturer(t *testing.T, members ...vswitch.UplinkMember) (*Capturer, state.Attachment, capture.Request) {
	cnitest.EnterPod(t, 1500, 0)
	a := state.Attachment{
		State: state.Live, ContainerID: "c", IfName: "net1", HostIfName: "other", Namespace: "shop", Pod: "web",
		OnNetwork: state.OnNetwork{NADKey: "shop/lan", MAC: ownMAC.String(), PhysicalNetwork: "physnet"},
	}
	log := slog.New(slog.DiscardHandler)
	records := cnitest.NewStore(t)
	records.Panics = panics.NewCatcher(log)
	must(t, records.Put(a.Key(), a))
	c := New(Config{
		Node: "n1", Attachments: records, Log: log,
		LeaseOf: func(state.Attachment) (dhcp.Lease, bool) { return dhcp.Lease{}, false },
		Uplinks: func(context.Context, string) ([]vswitch.UplinkMember, error) { return members, nil },
	})
	return c, a, capture.Request{Namespace: "shop", Pod: "web", AllFrames: true, Count: capture.MaxCount}
}

// captured is the result of a capture.
type captured struct {
	// places has those of the frames that data has made.
	places  []string
	notes   string
	dropped int
}

// captureWhileStalled runs a capture whose client takes no record until do has returned.
func captureWhileStalled(t *testing.T, c *Capturer, r capture.Request, do func()) (got captured) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	must(t, c.Capture(ctx, r, func(record capture.Record) error {
		if record.Node != "" {
			do()
			cancel()
		}
		if record.Frame != nil && bytes.HasSuffix(record.Frame.Data, []byte("data")) {
			got.places = append(got.places, record.Frame.At.String())
		}
		got.notes += record.Note
		got.dropped += record.Dropped
		return nil
	}))
	return got
}

func TestStalledClientLab(t *testing.T) {
	const flood = 20_000
	c, a, r := newCapturer(t)
	send := senderOn(t, "net1")
	got := captureWhileStalled(t, c, r, func() {
		for range flood {
			send(data(ownMAC, routerMAC))
		}
		c.Unplugging(a) // These calls would deadlock if they waited for the client.
		c.Plugged(t.Context(), a)
	})
	const kernelsOwn = 50 // The interfaces send some IPv6 by themselves.
	if sum := len(got.places) + got.dropped; got.dropped == 0 || sum < flood || sum > flood+kernelsOwn {
		t.Errorf("of %d frames, %d are captured and %d reported as dropped", flood, len(got.places), got.dropped)
	}
}

func TestVirtualFunctionChangesHandsLab(t *testing.T) {
	c, a, r := newCapturer(t)
	a.Device = &state.Device{PCI: "0000:03:00.2"}
	must(t, c.cfg.Attachments.Put(a.Key(), a))
	next := a
	next.ContainerID = "d"
	next.Pod = "next"
	next.Sequence++
	send := senderOn(t, "net1")
	got := captureWhileStalled(t, c, r, func() {
		send(data(ownMAC, routerMAC))
		must(t, c.cfg.Attachments.Put(next.Key(), next))
		c.Plugged(t.Context(), next)
		send(data(neighborMAC, routerMAC))
	})
	if len(got.places) != 1 || !strings.Contains(got.notes, "in hardware are not seen") {
		t.Errorf("got %+v, want only the first pod's frame, and a note", got)
	}
	if got := captureWhileStalled(t, c, r, func() { send(data(neighborMAC, routerMAC)) }); len(got.places) > 0 {
		t.Errorf("a later capture has the next pod's frames: %+v", got)
	}
}

func TestBondMembersLab(t *testing.T) {
	c, _, r := newCapturer(t, []vswitch.UplinkMember{{Name: "eth0"}, {Name: "eth1", IsDown: true}, {Name: "dpdk0", BypassesKernel: true}}...)
	cnitest.RunIP(t, "link add eth0 up type veth peer name eth1")
	got := captureWhileStalled(t, c, r, func() {
		cnitest.RunIP(t, "link set eth1 up")
		senderOn(t, "eth1")(data(ownMAC, routerMAC))
	})
	const note = "dpdk0 (not captured: it bypasses the kernel) and eth0 and eth1 (no link)"
	if !slices.Equal(got.places, []string{"uplink eth1", "uplink eth0"}) || !strings.Contains(got.notes, note) {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyAdmittedStationsAreFollowedLab(t *testing.T) {
	c, a, r := newCapturer(t)
	send := senderOn(t, "other")
	got := captureWhileStalled(t, c, r, func() {
		a.Stations = []state.Station{{MAC: stationMAC.String(), Admitted: true}, {MAC: neighborMAC.String()}}
		must(t, c.cfg.Attachments.Put(a.Key(), a))
		c.running()[0].rereadRecords()
		send(data(routerMAC, stationMAC))
		send(data(routerMAC, neighborMAC))
	})
	if len(got.places) != 1 || !strings.Contains(got.notes, "has the nested DHCP client "+stationMAC.String()) {
		t.Errorf("got %+v, want only the admitted station's frame", got)
	}
}
