// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// WantedPort is what Open vSwitch should have for an attachment.
type WantedPort struct {
	state.Attachment
	// IPv4 is the address that the port lists. With KeepsIPv4, the one that it has stays instead.
	IPv4      netip.Prefix
	KeepsIPv4 bool
	// MayRestore allows restoring a port that is missing, or no longer names its sandbox or logical port. The caller has made
	// sure that the interface is still the attachment's.
	MayRestore bool
}

// ErrPortLost says that SyncPort needs WantedPort.MayRestore.
var ErrPortLost = errors.New("the attachment has no port in Open vSwitch")

// SyncPort writes whatever differs in an attachment's port: its external_ids with the addresses and the copy of the record, its
// bandwidth limits, or all of it. It calls want once no ADD or DEL can interfere, and does nothing if that returns false. It leaves alone
// an interface or a logical port that another sandbox has.
func (v *Switch) SyncPort(ctx context.Context, a state.Attachment, want func() (WantedPort, bool)) error {
	isWithheld, err := v.writePort(ctx, a, want)
	if err != nil || !isWithheld {
		return err
	}
	return v.setDelayedIfaceID(ctx, a.HostIfName, a.Network)
}

// writePort does all of SyncPort that needs the lock, and reports whether the port still waits for its iface-id.
func (v *Switch) writePort(ctx context.Context, a state.Attachment, want func() (WantedPort, bool)) (isWithheld bool, err error) {
	s, err := v.session(ctx)
	if err != nil {
		return false, err
	}
	unlock, err := v.lockLogicalPort(ctx, a)
	if err != nil {
		return false, err
	}
	defer unlock()
	if err := s.CatchUp(ctx); err != nil {
		return false, err
	}
	w, ok := want()
	if !ok {
		return false, nil
	}
	iface, err := findOrRestoreInterface(ctx, s, w)
	if iface == nil {
		return false, err
	}
	ops, err := v.externalIDOperations(w, iface.ExternalIDs)
	if err != nil {
		return false, err
	}
	ops = append(ops, qosOperations(s, w.Attachment)...)
	ops = append(ops, policingOperations(w.Attachment, iface)...)
	if len(ops) > 0 {
		if err := s.Commit(ctx, ops...); err != nil {
			return false, fmt.Errorf("update OVS port %s: %w", w.HostIfName, err)
		}
	}
	return iface.ExternalIDs[idWithheld] != "", nil
}

// findOrRestoreInterface returns the row of a port's interface, or nil if another sandbox has taken the port's place.
func findOrRestoreInterface(ctx context.Context, s *ovsdb.Session, w WantedPort) (*ovs.Interface, error) {
	logicalPort := podnet.PortName(w.NADKey, w.Namespace, w.Pod)
	iface := findInterface(s, w.HostIfName)
	if iface != nil && isOwnedBy(w.Attachment, iface.ExternalIDs) && ifaceID(iface.ExternalIDs) == logicalPort {
		return iface, nil
	}
	rivals := ovsdb.Select(s, ovs.InterfaceTable, func(i *ovs.Interface) bool {
		if i.Name != w.HostIfName {
			return ifaceID(i.ExternalIDs) == logicalPort
		}
		return w.HasVF() && !isOwnedBy(w.Attachment, i.ExternalIDs) // any plugin can take a representor
	})
	switch {
	case len(rivals) > 0:
		return nil, nil
	case !w.MayRestore:
		return nil, ErrPortLost
	case iface != nil:
		return iface, nil
	}
	bare := w.Attachment
	if bare.Limits != nil {
		bare.Limits = &state.Limits{Egress: w.Limits.Egress} // the deleted port may have left its QoS behind
	}
	if err := addPort(ctx, s, bare); err != nil {
		return nil, err
	}
	return findInterface(s, w.HostIfName), nil
}

// externalIDOperations returns the operation that corrects an interface's external_ids, or none. Keys of others stay.
func (v *Switch) externalIDOperations(w WantedPort, have map[string]string) ([]libovsdb.Operation, error) {
	record, err := copyOf(w.Attachment)
	if err != nil {
		return nil, err
	}
	if w.KeepsIPv4 {
		w.IPv4 = listedIPv4(w.Attachment, have)
	}
	// A key with an empty value must be missing.
	wanted := map[string]string{v.idRecord: record, idAddresses: w.FormatAddrs(w.IPv4), idSandbox: ""}
	maps.Copy(wanted, portExternalIDs(w.Attachment))
	if have[idWithheld] != "" {
		delete(wanted, idIface)
	}
	var remove []any
	insert := map[string]string{}
	for key, value := range wanted {
		if have[key] == value {
			continue
		}
		remove = append(remove, key)
		if value != "" {
			insert[key] = value
		}
	}
	if len(remove) == 0 {
		return nil, nil
	}
	return []libovsdb.Operation{replaceExternalIDs(w.HostIfName, insert, remove...)}, nil
}

// listedIPv4 returns the leased IPv4 address in an interface's external_ids, or the zero Prefix if there is none.
func listedIPv4(a state.Attachment, ids map[string]string) netip.Prefix {
	for text := range strings.SplitSeq(ids[idAddresses], ",") {
		if addr, err := netip.ParsePrefix(text); err == nil && addr.Addr().Is4() && !a.Adoption.Grants(addr.Addr()) {
			return addr
		}
	}
	return netip.Prefix{}
}

// policingOperations returns the operation that gives a port its egress limit again, or none. Policing that still exists keeps its rate.
func policingOperations(a state.Attachment, iface *ovs.Interface) []libovsdb.Operation {
	isPoliced := iface.IngressPolicingRate > 0 && iface.IngressPolicingBurst > 0
	if isPoliced || a.Limits == nil || a.Limits.Egress == 0 {
		return nil
	}
	return []libovsdb.Operation{{Op: libovsdb.OperationUpdate, Table: ovs.InterfaceTable, Where: whereName(a.HostIfName), Row: policingColumns(a.Limits.Egress)}}
}

// qosOperations returns the operations that give a port its ingress limit again. A QoS that still exists keeps its rate.
func qosOperations(s *ovsdb.Session, a state.Attachment) (ops []libovsdb.Operation) {
	if a.SandboxKey != ShieldedSandboxKey {
		return nil // see SandboxKeyFor
	}
	existing := ovsdb.Select(s, ovs.QoSTable, func(q *ovs.QoS) bool { return isOwnedBy(a, q.ExternalIDs) })
	qos := newQoS
	switch {
	case len(existing) > 0:
		qos = existing[0].UUID
		if ids := sandboxExternalIDs(a); !maps.Equal(existing[0].ExternalIDs, ids) {
			ops = append(ops, libovsdb.Operation{
				Op: libovsdb.OperationUpdate, Table: ovs.QoSTable, Where: whereRow(qos), Row: libovsdb.Row{"external_ids": ovsMap(ids)},
			})
		}
	case a.Limits != nil && a.Limits.Ingress > 0:
		ops = append(ops, insertQoS(a, a.Limits.Ingress))
	default:
		return nil
	}
	for _, port := range s.Find(ovs.PortTable, a.HostIfName) {
		if linked := port.(*ovs.Port).QOS; linked != nil && *linked == qos {
			return ops
		}
	}
	return append(ops, libovsdb.Operation{
		Op: libovsdb.OperationUpdate, Table: ovs.PortTable, Where: whereName(a.HostIfName), Row: libovsdb.Row{"qos": libovsdb.UUID{GoUUID: qos}},
	})
}
