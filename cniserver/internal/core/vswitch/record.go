// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// WriteRecord writes an attachment's addresses and its record to its interface in Open vSwitch. addr is its IPv4
// address, or the zero Prefix if there is none. RecoverRecords reads the record.
func (v *Switch) WriteRecord(ctx context.Context, a state.Attachment, addr netip.Prefix) error {
	s, err := v.session(ctx)
	if err != nil {
		return err
	}
	record, err := copyOf(a)
	if err != nil {
		return err
	}
	ids := map[string]string{v.idRecord: record}
	if addrs := a.FormatAddrs(addr); addrs != "" {
		ids[idAddresses] = addrs
	}
	if err := s.Commit(ctx, replaceExternalIDs(a.HostIfName, ids, idAddresses, v.idRecord)); err != nil {
		return fmt.Errorf("set external_ids of OVS interface %s: %w", a.HostIfName, err)
	}
	return nil
}

// copyOf returns an attachment's record as Open vSwitch stores it. The end of the ADD doesn't change that text.
func copyOf(a state.Attachment) (string, error) {
	a.State, a.Reported = state.Live, true
	a.Snapshot = nil // it can be large, and would be outdated here
	record, err := json.Marshal(a)
	return string(record), err
}

// RecoverRecords calls restore for each attachment whose record is missing from the state directory but has a copy in
// an interface's external_ids. It holds the attachment's lock meanwhile, and skips attachments that are locked.
func (v *Switch) RecoverRecords(ctx context.Context, records *state.Store, restore func(state.Attachment) error) error {
	session, err := v.session(ctx)
	if err != nil {
		return err
	}
	lost := func(i *ovs.Interface) bool {
		on, ok := attachmentOf(i.ExternalIDs)
		if !ok || i.ExternalIDs[v.idRecord] == "" {
			return false
		}
		_, known := records.Get(state.Key(on.ContainerID, on.IfName))
		return !known
	}
	var errs error
	for _, i := range ovsdb.Select(session, ovs.InterfaceTable, lost) {
		a, err := recordFromExternalIDs(i.ExternalIDs, v.idRecord)
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("OVS interface %s: %w", i.Name, err))
			continue
		}
		unlock, ok := records.TryLock(a.Key())
		if !ok {
			continue // an ADD or a DEL holds its lock
		}
		if i := findInterface(session, i.Name); i != nil && lost(i) {
			errs = errors.Join(errs, records.Panics.Try("check", a.Key(), func() error { return restore(a) }))
		}
		unlock()
	}
	return errs
}

// recordFromExternalIDs returns the attachment whose record Switch.WriteRecord has written to an interface. It assumes
// that the ADD has succeeded: after a failed one, the runtime sends a DEL.
func recordFromExternalIDs(ids map[string]string, idRecord string) (a state.Attachment, err error) {
	if err := json.Unmarshal([]byte(ids[idRecord]), &a); err != nil {
		return a, fmt.Errorf("external_ids:%s: %w", idRecord, err)
	}
	if !isOwnedBy(a, ids) {
		return a, fmt.Errorf("external_ids:%s belongs to attachment %s", idRecord, a.Key())
	}
	a.State, a.Reported = state.Live, true
	if a.Watched != nil {
		a.Watched.Unused = nil // the ADD's unused lease was released since, or expires by itself
	}
	return state.Migrate(a), nil
}
