// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// CheckStation compares the MAC address of a station behind an attachment with those of the gateway and the servers. own is
// the station's address, if it has one: it may be one of these hosts itself.
func (s *MACChecker) CheckStation(ctx context.Context, a state.Attachment, mac string, own netip.Addr) (MACResult, error) {
	where := hostSearch{on: a.Segment()}
	unlock, err := s.locks.Lock(ctx, where.on.String(), nil)
	if err != nil {
		return MACResult{}, err
	}
	defer unlock()
	known, _ := s.known.Load(where)
	there, _ := known.(hostSnapshot)
	hasMAC := func(x infrastructureHost) bool { return x.mac.String() == mac && x.addr != own }
	// A cached host is not searched for again as in Check, since a guest could cause any number of searches.
	if time.Since(there.at) >= hostsTTL {
		lease, _ := s.leases.Get(a)
		there, err = s.findHosts(ctx, where, lease, nil)
		if err != nil {
			return MACResult{}, fmt.Errorf("find the MAC addresses of the gateway and the DHCP servers on %s: %w", where.on, err)
		}
		s.known.Store(where, there)
	}
	result := MACResult{Final: len(there.hosts) > 0 && !there.silentGateway && !there.partial}
	if i := slices.IndexFunc(there.hosts, hasMAC); i >= 0 {
		result.UsedBy = fmt.Sprintf("the %s, %s", there.hosts[i].role, there.hosts[i].addr)
	}
	return result, nil
}
