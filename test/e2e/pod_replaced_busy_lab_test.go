//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSandboxesReplacedWhileOVNIsBusy deletes and adds pods' ports while ovn-controller is stopped. No flow of the old ports may stay.
func TestSandboxesReplacedWhileOVNIsBusy(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	const busyFor = 3 * time.Second
	w := newWorld(t, site.Options{NodeArgs: []string{"--add-timeout", "3m", "--install-timeout", "2m"}})
	pods := 40 // An OVN before 25.03 needs several passes for so many removals.
	if testing.Short() {
		pods = 10 // With the race detector, a busy machine can't make 40 ADDs within the daemon's timeouts.
	}
	var calls []site.Call
	for i := range pods {
		pod, netns := w.newPod(fmt.Sprint("replaced", i), 0)
		calls = append(calls, w.Attach("ADD", pod, w.lan, netns))
	}
	w.callAtOnce("ADD", calls)
	w.attachMember("default", "newest", 0, nil) // The new ports get tunnel keys above this one's.
	w.nbctl("--wait=hv", "sync")

	thaw := sync.OnceFunc(w.freezeOVS("ovn-controller"))
	defer thaw()
	w.callAtOnce("DEL", calls)
	w.waitForRow("Logical_Switch_Port", "name", "replaced", false)
	w.nbctl("--wait=sb", "sync")
	time.AfterFunc(busyFor, thaw)
	w.callAtOnce("ADD", calls)

	w.assertRecomputeChangesNothing()
	for i := range calls {
		w.assertPing(fmt.Sprint("sandbox-replaced", i), w.Lab.Phys.Gateway.String())
	}
}
