// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package podif

import (
	"errors"
	"runtime"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestPodIsNeverTheHost asks while other goroutines take their threads, the main one too, into the pod's namespace.
func TestPodIsNeverTheHost(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	pod, err := OpenNetns(a.Netns)
	if err != nil {
		t.Fatal(err)
	}
	defer pod.Close()
	stay := func() error {
		runtime.Gosched()
		return nil
	}
	var group errgroup.Group
	group.SetLimit(16)
	for range 1000 {
		group.Go(func() error {
			if _, err := rawlink.InNetns(a.Netns, "", stay); err != nil {
				return err
			}
			isHost, err := pod.IsHost()
			if isHost {
				return errors.New("the pod's network namespace was mistaken for the node's")
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		t.Error(err)
	}
}
