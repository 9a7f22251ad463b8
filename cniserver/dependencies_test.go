// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/scheduling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

func TestSharedFaultWithdrawsNoResource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list dependency.List
		use := list.Track(dependency.OVNController)
		for _, step := range []struct {
			status string
			err    error
			// wantAge is how long the node has had a fault of its own, a minute after the answer.
			wantAge time.Duration
		}{
			{status: "not connected"},
			{err: context.DeadlineExceeded},
			{err: syscall.ECONNREFUSED, wantAge: time.Minute},
			{err: syscall.ECONNREFUSED, wantAge: 2 * time.Minute},
			{status: "not connected"},
		} {
			use.Report(connectionFault(step.status, step.err))
			time.Sleep(time.Minute)
			var age time.Duration
			if since := scheduling.OwnFaultSince(list.Readiness()); !since.IsZero() {
				age = time.Since(since)
			}
			if age != step.wantAge || list.Readiness().Err() == nil {
				t.Errorf("%+v: the node's own fault has lasted %v, and its states are %+v", step, age, list.Readiness())
			}
		}
	})
}
