// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package kube

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestSweepOfStoredLeases checks that the API server selects the expired records, and no other Lease.
func TestSweepOfStoredLeases(t *testing.T) {
	ctx := t.Context()
	api := namespaceLeases{LeaseInterface: kube.New(t, kube.Options{}).Client.CoordinationV1().Leases("default")}
	store := storedlease.NewStore(api, slog.New(slog.DiscardHandler))
	go store.RunWriter(ctx)
	// Each record needs an address of its own, because a newer record replaces those that have its address.
	addrs := map[string]string{"endless": "192.0.2.5/24", "expired": "192.0.2.6/24", "renewed": "192.0.2.7/24"}
	publish := func(namespace string, expires time.Time) {
		store.Publish(storedlease.Record{
			NIC:   storedlease.NIC{Network: "lan", Namespace: namespace, MAC: "mac"},
			Lease: &podnet.StoredLease{Addr: netip.MustParsePrefix(addrs[namespace]), Expires: expires},
		})
	}
	// Without a node, the announcer returns as soon as the records and the zone's Lease are written.
	noNode := func(string) *corev1.Node { return nil }
	awaitWrites := func() {
		if err := store.RunAnnouncer(ctx, "zone", noNode); err != nil {
			t.Fatal(err)
		}
	}
	publish("endless", time.Time{})
	publish("expired", time.Now().Add(-time.Hour))
	publish("renewed", time.Now().Add(-time.Hour))
	awaitWrites()
	publish("renewed", time.Now().Add(time.Hour))
	awaitWrites()

	poll.Eventually(t, poll.Missing(func() string {
		if err := store.Sweep(ctx); err != nil {
			t.Fatal(err)
		}
		left, err := api.List(ctx, metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var holders []string
		for _, lease := range left.Items {
			holders = append(holders, *lease.Spec.HolderIdentity)
		}
		slices.Sort(holders)
		if want := []string{"lan/endless/mac", "lan/renewed/mac", "zone"}; !slices.Equal(holders, want) {
			return fmt.Sprintf("the Leases of %v are left, want %v", holders, want)
		}
		return ""
	}))
}
