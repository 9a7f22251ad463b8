// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package lab

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSmallPingsOutlastStall stops ovs-vswitchd for longer than a default buffer lasts, as a busy machine does. It then
// lets all the waiting replies arrive while ping is stopped. No ping may be lost.
func TestSmallPingsOutlastStall(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	l := New(t, Options{Nodes: 1})
	addNetwork(t, l, "net", 0)
	addPod(t, l, l.Nodes[0], "net", "pod", "0a:58:0a:01:c0:01")
	nbctl(t, l, "--wait=hv", "sync")
	addr := acquire(t, l, "pod")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	// A permanent entry keeps the kernel from giving up on the pod during the stall.
	_, err := output(l.InPhys(ctx, "ip", "neigh", "replace", addr.String(), "dev", l.Phys.Bridge, "lladdr", "0a:58:0a:01:c0:01"))
	if err != nil {
		t.Fatal(err)
	}
	pings, err := l.StartSmallPings(ctx, "", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer pings.Stop()
	if _, err := pings.Result(ctx, 1); err != nil {
		t.Fatal(err)
	}

	thaw, err := l.Freeze("node1/ovs-vswitchd")
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(8 * time.Second)
	if err := errors.Join(pings.cmd.Process.Signal(syscall.SIGSTOP), thaw()); err != nil {
		t.Error(err)
	}
	// This ping waits in the same buffers, behind all the others.
	_, err = output(l.InPhys(ctx, "ping", "-c1", "-w60", addr.String()))
	if err := errors.Join(err, pings.cmd.Process.Signal(syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}

	// More replies than the stall has held up make sure that a gap in their numbers shows.
	result, err := pings.Result(ctx, 1000)
	if err != nil || result.Lost+result.LostInStalls != 0 {
		t.Errorf("%v, error %v", result, err)
	}
}

// TestPingsStartWithoutAnswer stands for the scenarios that ping an address to have the packets dropped.
func TestPingsStartWithoutAnswer(t *testing.T) {
	t.Parallel()
	l := New(t, Options{Nodes: 1})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// With a permanent entry, ping has no failure of ARP to report.
	silent := l.Phys.Gateway.Next().Next()
	_, err := output(l.InPhys(ctx, "ip", "neigh", "replace", silent.String(), "dev", l.Phys.Bridge, "lladdr", "0a:58:0a:01:c0:01"))
	if err != nil {
		t.Fatal(err)
	}
	pings, err := l.StartSmallPings(ctx, "", silent)
	if err := errors.Join(err, ctx.Err()); err != nil {
		t.Fatal(err)
	}
	if err := pings.Stop(); err != nil {
		t.Error(err)
	}
}
