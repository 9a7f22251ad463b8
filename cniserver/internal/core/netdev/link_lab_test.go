// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package netdev_test

import (
	"errors"
	"testing"

	"github.com/safchain/ethtool"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

func TestDisableChecksumOffload(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	cnitest.RunIP(t, "link add port type veth peer name far")
	must(t, netdev.DisableChecksumOffload("port"))

	tool, err := ethtool.NewEthtool()
	must(t, err)
	defer tool.Close()
	for ifname, want := range map[string]bool{"port": false, "far": true} {
		features, err := tool.Features(ifname)
		must(t, err)
		for _, name := range []string{"tx-checksum-ip-generic", "tx-checksum-sctp", "tx-tcp-segmentation"} {
			if features[name] != want {
				t.Errorf("%s of %s is %v, want %v", name, ifname, features[name], want)
			}
		}
	}
	if err := netdev.DisableChecksumOffload("missing"); !errors.Is(err, unix.ENODEV) {
		t.Errorf("for a missing interface, the error is %v, want ENODEV", err)
	}
}
