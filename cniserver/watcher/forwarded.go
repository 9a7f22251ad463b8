// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"context"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Forwarded is an IP packet that the guest has sent from an address outside Port.Sources. It is reported at most once a
// minute, and not for an address that the guest has recently claimed by ARP or neighbor discovery.
type Forwarded struct{ Source netip.Addr }

func (Forwarded) sighting() {}

// sampleForwarded reports the packets from outside a port's Sources until ctx ends.
func (w *Watcher) sampleForwarded(ctx context.Context, t *portSocket, report func(Sighting)) {
	expected := func() []netip.Prefix { return podnet.MergePrefixes(t.forwarding.Expected(w.cfg.Now(), t.Sources())) }
	err := sampler.Run(ctx, sampler.Port{Interface: t.Interface, MAC: t.MAC, Expected: expected}, func(s sampler.Sample) {
		if t.forwarding.Take(w.cfg.Now(), t.Sources(), s) {
			report(Forwarded{s.Source})
		}
	})
	if err != nil {
		w.cfg.Log.Warn("can't watch a guest's port for forwarded packets", "port", t.Key, "err", err)
	}
}
