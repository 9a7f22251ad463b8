// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package ipv6

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

// TestAddressEvents checks that changes in pods are noticed again after the netlink socket has failed.
func TestAddressEvents(t *testing.T) {
	netns, err := podif.OpenNetns(cnitest.EnterPod(t, 1500, 0).Netns)
	if err != nil {
		t.Fatal(err)
	}
	defer netns.Close()
	heard := make(chan string, 1)
	e := newAddressMonitor(func(key string, _ netip.Addr) {
		select {
		case heard <- key:
		default:
		}
	}, slog.New(slog.DiscardHandler))
	broken, other, err := os.Pipe()
	if err := errors.Join(err, broken.Close(), other.Close()); err != nil {
		t.Fatal(err)
	}
	e.first <- broken
	e.opened = true
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	// These run in another goroutine, because this thread is in the pod's network namespace.
	go func() { done <- errors.Join(e.watchNetns("pod", int(netns.Fd())), e.run(ctx)) }()
	defer func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}()
	for _, what := range []string{"the socket's end", "an address", "another one"} {
		select {
		case <-heard:
		case <-time.After(time.Minute):
			t.Fatalf("nothing is heard of %s", what)
		}
		select { // one change can cause two events
		case <-heard:
		case <-time.After(time.Second):
		}
		cnitest.RunIP(t, "addr add", netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(len(what))}), "dev net1 nodad")
	}
}
