// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// Fence keeps all processes but the newest leader from writing. It is an Address_Set that no match
// refers to, with the leader's name and term. A new leader takes the fence. Each of its
// transactions begins with a wait for just this leader and term. So the server refuses the whole
// transaction of a former leader, even one that slept for an hour in the middle of it.
type Fence struct {
	// Name tells the fences of one database apart.
	Name string
	// Leader names this run of this process. No other process and no earlier run has the same name.
	Leader string
	// Elected asks the election itself, not a cache, whether Leader leads at this moment. It is
	// called after the fence was read and before it is taken. So a leader that has slept in between
	// can't take the fence from its successor.
	Elected func(ctx context.Context) (bool, error)
}

// ErrSuperseded says that this process no longer leads. Its last transaction was not made.
var ErrSuperseded = errors.New("superseded: this process no longer leads")

// external_ids of the fence.
const (
	fenceOwner     = "fence"
	fenceLeaderKey = "ovn-dhcp-ipam/leader"
	fenceTermKey   = "ovn-dhcp-ipam/term"
)

// take takes the fence for its leader, and returns the check that it is still held, for later
// transactions. It succeeds if the leader has the fence already: the answer to an earlier attempt
// may have been lost.
func (s *Session) take(ctx context.Context, f Fence) ([]operation, error) {
	id := "ovn-dhcp-ipam:Fence:" + f.Name
	row := HashedName(id)
	uuid, exists := rowUUID(addressSetTable, row), false
	have := map[string]string{}
	for _, r := range s.find(addressSetTable, "", row) {
		fence := r.(*nb.AddressSet)
		uuid, exists = fence.UUID, true
		maps.Copy(have, fence.ExternalIDs)
	}
	if have[fenceLeaderKey] == f.Leader {
		return checkFence(uuid, row, f.Leader, have[fenceTermKey]), nil
	}
	elected, err := f.Elected(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask whether %s leads: %w", f.Leader, err)
	}
	if !elected {
		return nil, fmt.Errorf("%w: %s is not the elected leader", ErrSuperseded, f.Leader)
	}
	// Leader alone is enough to tell holders apart. So the term may start over if somebody has made
	// it unreadable.
	term, _ := strconv.Atoi(have[fenceTermKey])
	want := maps.Clone(have)
	maps.Copy(want, map[string]string{
		OwnerKey:       fenceOwner,
		fenceLeaderKey: f.Leader,
		fenceTermKey:   strconv.Itoa(term + 1),
		IDKey:          id,
		// OVN-Kubernetes removes address sets that no controller owns.
		controllerKey:            "ovn-dhcp-ipam",
		"k8s.ovn.org/owner-type": "Fence",
	})
	w := write{
		table: addressSetTable, uuid: uuid, name: row + ", the fence", insert: !exists,
		values: encodeRow(&nb.AddressSet{Name: row, ExternalIDs: want}),
	}
	ops := w.operations()
	if exists {
		unchanged := wait("make sure that nobody else has taken the fence", addressSetTable, byUUID(uuid), externalIDs, ovsMap(have))
		ops = append([]operation{unchanged}, ops...)
	}
	if err := s.transact(ctx, ops); err != nil {
		return nil, err
	}
	return checkFence(uuid, row, f.Leader, want[fenceTermKey]), nil
}

// checkFence returns an operation that refuses the transaction if the leader no longer holds the fence.
func checkFence(uuid, row, leader, term string) []operation {
	mine := ovsMap(map[string]string{fenceLeaderKey: leader, fenceTermKey: term})
	// The server finds a row without a search only if the first condition is its UUID.
	where := append(byUUID(uuid), libovsdb.NewCondition(externalIDs, libovsdb.ConditionIncludes, mine))
	op := wait("make sure that the fence is ours", addressSetTable, where, "name", row)
	op.lost = fmt.Errorf("%w: the fence of %s in OVN's northbound database has changed hands or is gone", ErrSuperseded, leader)
	return []operation{op}
}
