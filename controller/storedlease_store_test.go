// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// recordOn returns the record of a NIC on a network, whose lease ends at some hour.
func recordOn(network string, segment storedlease.Scope, addr string, hour int) storedlease.Record {
	return storedlease.Record{
		NIC:   storedlease.NIC{Network: network, Namespace: "ns", MAC: mac1},
		Scope: segment,
		Lease: &podnet.StoredLease{Addr: netip.MustParsePrefix(addr), Expires: time.Date(2000, 1, 1, hour, 0, 0, 0, time.UTC)},
	}
}

// writeRecords has a new store write the records in order. No time passes meanwhile.
func writeRecords(t *testing.T, api *leaseAPI, records ...storedlease.Record) *storedlease.Store {
	store := storedlease.NewStore(api, slog.New(slog.DiscardHandler))
	go store.RunWriter(t.Context())
	for _, r := range records {
		store.Publish(r)
		synctest.Wait()
	}
	return store
}

// wantPublished checks which of the networks x and y have a record that another zone can read.
func wantPublished(t *testing.T, api *leaseAPI, want string) {
	t.Helper()
	reader := writeRecords(t, api)
	got := ""
	for _, network := range []string{"x", "y"} {
		r, err := reader.Read(t.Context(), storedlease.NIC{Network: network, Namespace: "ns", MAC: mac1})
		if err != nil {
			t.Fatal(err)
		}
		got += r.Network
	}
	if got != want {
		t.Errorf("the records of %q are published, want those of %q", got, want)
	}
}

func TestStoredLeasesWithOneAddress(t *testing.T) {
	vlan := storedlease.Scope{VLAN: 7}
	layer2 := storedlease.Scope{Subnet: "192.0.2.0/24"}
	x := recordOn("x", vlan, storedAddr, 1)
	y := recordOn("y", vlan, storedAddr, 2)
	type records = []storedlease.Record
	for name, test := range map[string]struct {
		written  records
		want     string
		searches int32
	}{
		"renewal":                       {records{x, recordOn("x", vlan, storedAddr, 2)}, "x", 1},
		"new record":                    {records{x, y}, "y", 2},
		"changed address":               {records{x, recordOn("y", vlan, "192.0.2.6/24", 1), y}, "y", 3},
		"delayed write":                 {records{y, x}, "", 2},
		"renewal after a delayed write": {records{y, x, recordOn("y", vlan, storedAddr, 3)}, "y", 3},
		"another VLAN":                  {records{x, recordOn("y", storedlease.Scope{VLAN: 8}, storedAddr, 2)}, "xy", 2},
		"another layer2 network":        {records{recordOn("x", layer2, storedAddr, 1), recordOn("y", layer2, storedAddr, 2)}, "xy", 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := &leaseAPI{}
				writeRecords(t, api, test.written...)
				wantPublished(t, api, test.want)
				if got := api.searches.Load(); got != test.searches {
					t.Errorf("the writes have cost %d lists, want %d", got, test.searches)
				}
			})
		})
	}
}

func TestRefusedStoredLeaseDelaysNoWithdrawal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &leaseAPI{}
		x := recordOn("x", storedlease.Scope{}, storedAddr, 1)
		y := recordOn("y", storedlease.Scope{}, "192.0.2.6/24", 1)
		writeRecords(t, api, x)
		api.overQuota.Store(true)
		writeRecords(t, api, y, storedlease.Record{NIC: x.NIC})
		wantPublished(t, api, "")
		api.overQuota.Store(false)
		time.Sleep(time.Minute)
		wantPublished(t, api, "y")
	})
}
