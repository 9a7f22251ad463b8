// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// MACResult is what Recheck has found out about an attachment's MAC address.
type MACResult struct {
	// UsedBy describes the host that has the same MAC address. It is empty if there is none.
	UsedBy string
	// MAC is the address that the host has: the attachment's own, or a virtual one.
	MAC string
	// Final says that the gateway and the servers are known now, so the check need not be repeated.
	Final bool
}

// Recheck searches a segment for its gateway and servers again, and compares their MAC addresses with those of the
// attachments that couldn't be checked during the ADD. It returns the results by attachment key.
func (s *MACChecker) Recheck(ctx context.Context, on state.Segment, unchecked []state.Attachment) (map[string]MACResult, error) {
	ipv6 := !slices.ContainsFunc(unchecked, state.Attachment.HasIPv4)
	staticOnly := !slices.ContainsFunc(unchecked, func(a state.Attachment) bool { return a.HasIPv4() && !a.StaticOnly })
	there, err := s.findHosts(ctx, hostSearch{on: on, ipv6: ipv6, staticOnly: staticOnly, background: true}, dhcp.Lease{}, nil)
	if err != nil {
		return nil, fmt.Errorf("find the MAC addresses of the gateway and the DHCP servers on %s: %w", on, err)
	}
	results := map[string]MACResult{}
	for _, a := range unchecked {
		result, err := s.hostWithMAC(ctx, a, there.hosts)
		if err != nil {
			return nil, err
		}
		result.Final = len(there.hosts) > 0 && !there.silentGateway
		results[a.Key()] = result
	}
	return results, nil
}

// hostWithMAC describes the host that has a MAC address of an attachment, if there is one. It skips the
// attachment itself, which is running by now and may be one of the hosts, such as the network's DNS server.
func (s *MACChecker) hostWithMAC(ctx context.Context, a state.Attachment, hosts []infrastructureHost) (MACResult, error) {
	for _, x := range hosts {
		found := MACResult{UsedBy: fmt.Sprintf("the %s, %s", x.role, x.addr), MAC: x.mac.String()}
		if takesVirtualMACOf(a, x) {
			return found, nil
		}
		if x.mac.String() != a.MAC || slices.Contains(a.Static.All(), x.addr) {
			continue
		}
		pod, err := s.pods.PodOf(ctx, a)
		if pod == nil {
			return MACResult{}, err
		}
		e, _, _ := s.pods.Annotation().Entry(pod, a.NADKey) // an unreadable entry has no address
		if !slices.ContainsFunc(e.AllAddrs(), func(p netip.Prefix) bool { return p.Addr() == x.addr }) {
			return found, nil
		}
	}
	return MACResult{}, nil
}
