// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
)

// TestNewcomerAgainstRefusedHolder gives a guest a new reservation, and deletes its lease. The guest is refused, and goes on using its
// address, which the server then leases to a newcomer. Most cases have a server like Kea, which withholds a declined reservation.
func TestNewcomerAgainstRefusedHolder(t *testing.T) {
	for name, test := range map[string]struct {
		leaseTime time.Duration
		// age is that of the holder's lease when the newcomer starts.
		age                                    time.Duration
		isAnswered, isReserved, ignoresDecline bool
	}{
		"pool address":                          {leaseTime: time.Hour, age: time.Minute},
		"pool address with a lease without end": {leaseTime: simnet.Forever, age: time.Minute},
		"pool address of an answered guest":     {leaseTime: 2 * time.Hour, age: 63 * time.Minute, isAnswered: true},
		"reserved address near the lease's end": {leaseTime: time.Hour, age: 57 * time.Minute, isReserved: true},
		"reservation that outlasts a DECLINE":   {leaseTime: time.Hour, age: 45 * time.Minute, isReserved: true, ignoresDecline: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := history{
				policy:     simnet.Policy{LeaseTime: test.leaseTime, HasPool: true, WaitsForHolder: !test.ignoresDecline},
				isAnswered: test.isAnswered,
				clients:    []actor{{kind: deafGuest}, {kind: ordinaryGuest, node: 1}},
			}
			if test.isAnswered || test.isReserved {
				h.clients[0].kind = staticGuest // Another guest would have moved to its new address by then.
			}
			synctest.Test(t, func(t *testing.T) {
				j := newJudge(t, h, slog.New(slog.DiscardHandler))
				holder, newcomer := j.clients[0], j.clients[1]
				j.step(step{act: startWorkload, wait: 20 * time.Second})
				held := holder.Addr()
				j.step(step{act: reserve, addr: 3})
				j.step(step{act: forgetLeases})
				j.step(step{act: renewEarly, wait: test.age})
				if test.isReserved {
					j.dhcp.Reserve(newcomer.mac, held)
				}
				j.step(step{act: startWorkload, client: 1, wait: 10 * time.Second})
				if _, ok := j.ledgers[newcomer].grants[held]; !ok {
					t.Fatalf("the server has not leased %s to the newcomer", held)
				}
				// A guest that has already taken a declined address gets another at its next renewal.
				j.step(step{act: renewEarly, client: 1, wait: 30 * time.Second})
				if !holder.mayUse(held) {
					t.Errorf("the holder has lost %s", held)
				}
				if test.isReserved {
					j.pass(test.leaseTime - test.age)
				}
				if got := newcomer.Addr(); !newcomer.mayUse(got) || (got == held) != test.isReserved {
					t.Errorf("the newcomer has %s and may use %v, and the holder had %s", got, newcomer.sender().addrs, held)
				}
				if j.verdict.rule != "" {
					t.Error(j.verdict)
				}
			})
		})
	}
}
