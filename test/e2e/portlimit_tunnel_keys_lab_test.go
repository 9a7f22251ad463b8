//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSiteTunnelKeys fills a switch while another chassis offers VXLAN. The next ADD must say why it fails.
func TestSiteTunnelKeys(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const keys = 2047
	f := &floodLab{world: newWorld(t, site.Options{NodeArgs: []string{"--install-timeout", "40s", "--add-timeout", "100s"}})}
	_, err := f.Lab.Sbctl(t.Context(), "chassis-add", "gateway", "vxlan", "172.31.0.99")
	f.must(err)
	for i := 1; i < keys; i++ { // the localnet port has one key
		f.putPod("lan", i)
	}
	f.eventually(func() string {
		out, err := f.Lab.Sbctl(t.Context(), "--bare", "--columns=tunnel_key", "list", "Port_Binding")
		if n := len(strings.Fields(out)); n != keys {
			return fmt.Sprintf("%d port bindings, want %d: %v", n, keys, err)
		}
		return ""
	})
	// These pods have no sandbox. The controller reports that in turn, and the next pod's problem would wait behind them.
	for i := 1; i < keys; i++ {
		f.waitForProblem(fmt.Sprint("pod.default.bulk", i), "PortNotBound", "")
	}
	pod, netns := f.newPod("extra", 0)
	f.assertCallFails(0, f.Attach("ADD", pod, f.lan, netns), types.ErrTryAgainLater, "TunnelKeysExhausted", "only 2047 ports", "VXLAN")
}
