// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// KeepCheckingAddress makes the host behave as NetworkManager does while it checks an address: it takes another host's ARP probe
// for a conflict (n_acd_handle_packet). The host then falls silent.
func (h *Host) KeepCheckingAddress() {
	h.segment.mu.Lock()
	defer h.segment.mu.Unlock()
	h.nic.receivers = append(h.nic.receivers, func(frame []byte) {
		p, ok := ether.ParseARP(frame)
		if ok && !p.IsReply && p.Sender.IsUnspecified() && slices.Contains(h.addrs, p.Target) && !bytes.Equal(p.SenderMAC, h.MAC) {
			h.isPaused = true
		}
	})
}

// SendProbe broadcasts an ARP probe, as a switch that tracks devices does.
func (h *Host) SendProbe(addr netip.Addr) {
	h.segment.locked(func() { h.send(ether.ARPRequest(h.MAC, netip.IPv4Unspecified(), addr)) })
}
