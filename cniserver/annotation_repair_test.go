// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/checktest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestRestoredSoon has somebody remove a pod's annotation, or put back an older one. It must be right again
// within two seconds.
func TestRestoredSoon(t *testing.T) {
	for _, wrong := range []string{"", checktest.OlderAnnotation} {
		synctest.Test(t, func(t *testing.T) {
			a, pod, r := checktest.GuestAttached(t)
			checks := checktest.Run(t, r.Ports.Records, checktest.Named(t, r.Checks(), portsync.CheckEntry))
			pod.Annotations[podnet.Annotation] = wrong
			checks.OnPodUpdate(pod)
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if now := pod.Annotations[podnet.Annotation]; r.IsEntryWrong(a, now) {
				t.Errorf("annotation %q has become %q", wrong, now)
			}
		})
	}
}
