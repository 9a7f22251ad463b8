// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"net"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func numberedMACs(group byte, count int) (macs []string) {
	for i := range count {
		macs = append(macs, net.HardwareAddr{6, group, 0, 0, byte(i >> 8), byte(i)}.String())
	}
	return macs
}

// afterAnswers returns a table after some hosts have sent a frame each, and those that are present have then answered all doubts.
func afterAnswers(t *testing.T, table MACTable, senders, present []string) MACTable {
	t.Helper()
	queue := slices.Clone(senders)
	for i := 0; i < len(queue); i++ {
		if i > len(senders)+2*table.Limit {
			t.Fatal("the questions don't end")
		}
		before := table.Doubted
		table = table.afterSent(queue[i])
		for _, mac := range table.Doubted {
			if !slices.Contains(before, mac) && slices.Contains(present, mac) {
				queue = append(queue, mac)
			}
		}
	}
	return table
}

func TestUnusedMACsGoFirst(t *testing.T) {
	const bond = "02:00:00:00:01:03"
	for _, c := range []struct{ lasting, atOnce int }{{1, 1}, {1, 130}, {40, 20}, {120, 1}} {
		lasting := numberedMACs(1, c.lasting)
		table := MACTable{Learned: []string{bond}, Limit: 128, Ignores: func(string) bool { return false }, Keeps: func(mac string) bool { return mac == bond }}
		table = afterAnswers(t, table, lasting, lasting)
		for shortLived := range slices.Chunk(numberedMACs(2, 300), c.atOnce) {
			table = afterAnswers(t, table, shortLived, lasting)
			for _, mac := range append([]string{bond, shortLived[len(shortLived)-1]}, lasting...) {
				if !slices.Contains(table.Learned, mac) || len(table.Learned) > table.Limit {
					t.Fatalf("%+v: after %s, want %s among at most 128 addresses, got %v", c, shortLived[0], mac, table.Learned)
				}
			}
		}
	}
}

func TestTooManyHostsComeToRest(t *testing.T) {
	none := func(string) bool { return false }
	hosts := numberedMACs(1, 140)
	table := afterAnswers(t, MACTable{Limit: 128, Ignores: none, Keeps: none}, hosts, hosts)
	if len(table.Learned) != table.Limit || len(table.Doubted) > 0 {
		t.Errorf("%d addresses are learned, and %d in doubt", len(table.Learned), len(table.Doubted))
	}
}

func TestAnyFrameEndsDoubt(t *testing.T) {
	macs := numberedMACs(1, 2)
	table := MACTable{Own: guestMAC, Learned: macs, settled: macs, Doubted: macs[:1]}
	for i, want := range []bool{true, false} {
		mac, _ := net.ParseMAC(macs[i])
		if got := accepts(t, table.filter(), packet(mac, "192.0.2.8", unix.IPPROTO_UDP), untagged); got != want {
			t.Errorf("the filter accepts a datagram from %s: got %t, want %t", mac, got, want)
		}
	}
}
