// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"context"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Forwarded is an IP packet that the guest has sent from an address outside Port.Sources. It is reported at most once a
// minute, and not for an address that the guest has recently claimed by ARP or neighbor discovery.
type Forwarded struct{ Source netip.Addr }

func (Forwarded) sighting() {}

// sampleForwarded reports the packets from outside a port's Sources until ctx ends.
func (w *Watcher) sampleForwarded(ctx context.Context, t *watchedPort) {
	allowed := func() sampler.Allowed {
		expected := t.forwarding.Expected(w.cfg.Now(), t.Sources())
		return sampler.Allowed{MACs: []net.HardwareAddr{t.MAC}, Sources: podnet.MergePrefixes(expected)}
	}
	err := sampler.Run(ctx, sampler.Port{Interface: t.Interface, Allowed: allowed}, func(s sampler.Sample, _ bool) {
		if s.SourceMAC == t.MAC.String() && t.forwarding.Take(w.cfg.Now(), t.Sources(), s) {
			t.report(Forwarded{s.Source})
		}
	})
	if err != nil {
		w.cfg.Log.Warn("can't watch a guest's port for forwarded packets", "port", t.Key, "err", err)
	}
}
