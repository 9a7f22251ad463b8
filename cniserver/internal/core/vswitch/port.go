// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Keys of an interface's external_ids.
const (
	idIface   = "iface-id"
	idNAD     = "k8s.ovn.org/nad"
	idNetwork = "k8s.ovn.org/network"
	idSandbox = "sandbox"
	idIfName  = "pod-if-name"
	// idAddresses holds the attachment's current addresses.
	idAddresses = "ip_addresses"
	// idInstalled is set by ovn-controller.
	idInstalled = "ovn-installed"
)

// portExternalIDs returns the external_ids that an attachment's port has from its ADD on.
func portExternalIDs(a state.Attachment) map[string]string {
	ids := map[string]string{
		"attached_mac": a.MAC,
		idIface:        podnet.PortName(a.NADKey, a.Namespace, a.Pod),
		"iface-id-ver": string(a.UID),
		idNetwork:      a.Network,
		idNAD:          a.NADKey,
	}
	maps.Copy(ids, sandboxExternalIDs(a))
	switch a.DeviceKind() {
	case state.VFNetdev:
		ids["vf-netdev-name"] = a.Device.Netdev
	case state.VFPassthrough:
		ids["vf-netdev-name"] = a.Device.PCI
		ids["vf-is-vfio"] = "true"
	}
	return ids
}

// sandboxExternalIDs returns the external_ids that identify the sandbox to which an Interface or a QoS belongs.
func sandboxExternalIDs(a state.Attachment) map[string]string {
	return map[string]string{cmp.Or(a.SandboxKey, idSandbox): a.ContainerID, idIfName: a.IfName}
}

// isOwnedBy reports whether a row with these external_ids is the attachment's.
func isOwnedBy(a state.Attachment, ids map[string]string) bool {
	on, _ := attachmentOf(ids)
	return a.Key() == state.Key(on.ContainerID, on.IfName)
}

// AddPort adds the attachment's interface on the node to the integration bridge. In the same transaction it removes
// older ports of the same attachment, such as an earlier sandbox of the pod has left: two ports would compete for the
// logical port. It fails if another attachment's port has the same iface-id, as can happen with the NADs a-b and a.b.
func (v *Switch) AddPort(ctx context.Context, a *state.Add) error {
	s, err := v.session(ctx)
	if err != nil {
		return err
	}
	unlock, err := v.lockLogicalPort(ctx, a.Attachment)
	if err != nil {
		return err
	}
	defer unlock()
	return addPort(ctx, s, a.Attachment)
}

func (v *Switch) lockLogicalPort(ctx context.Context, a state.Attachment) (unlock func(), err error) {
	return v.logicalPorts.Lock(ctx, podnet.PortName(a.NADKey, a.Namespace, a.Pod), nil)
}

func addPort(ctx context.Context, s *ovsdb.Session, a state.Attachment) error {
	bridge, err := findBridge(s, integrationBridge)
	if err != nil {
		return err
	}
	ids := portExternalIDs(a)
	var conflicting string
	stale := portsWhere(s, func(i *ovs.Interface) bool {
		same := ifaceID(i.ExternalIDs) == ids[idIface]
		if same && i.ExternalIDs[idNAD] != a.NADKey {
			conflicting = fmt.Sprintf("interface %s of attachment %q", i.Name, i.ExternalIDs[idNAD])
		}
		// A port with this name has no device, since the name was free when it was chosen, or it
		// belongs to an earlier sandbox with the same device.
		return same || i.Name == a.HostIfName
	})
	if conflicting != "" {
		return fmt.Errorf("attachment %s needs logical switch port %s, which %s already has", a.NADKey, ids[idIface], conflicting)
	}
	if isFirstPortOfNetwork(s, bridge, a.Network) {
		ids[idWithheld] = ids[idIface]
		delete(ids, idIface)
	}
	ops := append(insertAttachmentPort(a, ids), mutatePorts(bridge, libovsdb.MutateOperationInsert, newPort))
	if len(stale) > 0 {
		ops = slices.Insert(ops, 0, mutatePorts(bridge, libovsdb.MutateOperationDelete, stale...))
	}
	if err := s.Commit(ctx, ops...); err != nil {
		return fmt.Errorf("add OVS port %s: %w", a.HostIfName, err)
	}
	return nil
}

// These stand for the UUIDs of new rows within a transaction.
const (
	newPort = "port"
	newQoS  = "qos"
)

// insertAttachmentPort returns the operations that insert a new port. As in OVN-Kubernetes, a QoS of the port
// limits what the pod receives, and policing of the interface limits what it sends.
func insertAttachmentPort(a state.Attachment, externalIDs map[string]string) []libovsdb.Operation {
	limits := cmp.Or(a.Limits, &state.Limits{})
	iface := libovsdb.Row{"name": a.HostIfName, "external_ids": ovsMap(externalIDs)}
	if limits.Egress > 0 {
		maps.Copy(iface, policingColumns(limits.Egress))
	}
	port := libovsdb.Row{}
	rows := insertPort(port, iface)
	if limits.Ingress > 0 {
		port["qos"] = libovsdb.UUID{GoUUID: newQoS}
		rows = append(rows, insertQoS(a, limits.Ingress))
	}
	return rows
}

// policingColumns returns the columns of an interface that limit what its pod sends. The rate is in kbit/s, and the burst in
// kbit. For TCP, ovs-vswitchd.conf.db(5) asks for a burst of at least 80 % of the rate.
func policingColumns(bitsPerSecond int64) libovsdb.Row {
	rate := max(bitsPerSecond/1000, 1)
	return libovsdb.Row{"ingress_policing_rate": rate, "ingress_policing_burst": max(rate*8/10, 1)}
}

func insertQoS(a state.Attachment, rate int64) libovsdb.Operation {
	return insertRow(ovs.QoSTable, newQoS, libovsdb.Row{
		"type":         "linux-htb",
		"other_config": ovsMap(map[string]string{"max-rate": strconv.FormatInt(rate, 10)}),
		"external_ids": ovsMap(sandboxExternalIDs(a)),
	})
}

// insertPort returns the operations that insert a port and its interface, both with the interface's name.
func insertPort(port, iface libovsdb.Row) []libovsdb.Operation {
	port["name"], port["interfaces"] = iface["name"], libovsdb.UUID{GoUUID: "iface"}
	port["other_config"] = ovsMap(map[string]string{"transient": "true"})
	return []libovsdb.Operation{insertRow(ovs.InterfaceTable, "iface", iface), insertRow(ovs.PortTable, newPort, port)}
}

func insertRow(table, id string, row libovsdb.Row) libovsdb.Operation {
	return libovsdb.Operation{Op: libovsdb.OperationInsert, Table: table, UUIDName: id, Row: row}
}

func deleteRow(table, uuid string) libovsdb.Operation {
	return libovsdb.Operation{Op: libovsdb.OperationDelete, Table: table, Where: whereRow(uuid)}
}

func whereRow(uuid string) []libovsdb.Condition {
	return []libovsdb.Condition{libovsdb.NewCondition("_uuid", libovsdb.ConditionEqual, libovsdb.UUID{GoUUID: uuid})}
}

func whereName(name string) []libovsdb.Condition {
	return []libovsdb.Condition{libovsdb.NewCondition("name", libovsdb.ConditionEqual, name)}
}

func ovsMap(m map[string]string) libovsdb.OvsMap {
	out, _ := libovsdb.NewOvsMap(m) // can't fail for a map
	return out
}

// RemovePort removes the attachment's port from the bridge.
func (v *Switch) RemovePort(ctx context.Context, a state.Attachment) error {
	unlock, err := v.lockLogicalPort(ctx, a)
	if err != nil {
		return err
	}
	defer unlock()
	_, err = v.RemoveSandboxPorts(ctx, a.ContainerID, a.IfName)
	return err
}

// RemoveSandboxPorts removes the ports of one interface of a sandbox, and returns their names.
func (v *Switch) RemoveSandboxPorts(ctx context.Context, sandbox, ifname string) ([]string, error) {
	defer v.removals.Add(1)
	s, err := v.session(ctx)
	if err != nil {
		return nil, err
	}
	return removePorts(ctx, s, func(_ string, ids map[string]string) bool {
		on, ok := attachmentOf(ids)
		return ok && on == wire.Attachment{ContainerID: sandbox, IfName: ifname}
	})
}

// Removals returns a number that grows whenever the port of a sandbox may have been removed.
func (v *Switch) Removals() uint64 { return v.removals.Load() }

// removePorts removes the ports whose interface matches, by its name and external_ids, and their
// QoS. It returns the names of the ports. It is no error if there are none.
func removePorts(ctx context.Context, s *ovsdb.Session, match func(name string, ids map[string]string) bool) (names []string, err error) {
	if err := s.CatchUp(ctx); err != nil {
		return nil, err
	}
	ports := portsWhere(s, func(i *ovs.Interface) bool {
		matches := match(i.Name, i.ExternalIDs)
		if matches {
			names = append(names, i.Name)
		}
		return matches
	})
	var ops []libovsdb.Operation
	// A QoS is left over if a newer sandbox's ADD has removed the port.
	for _, q := range ovsdb.Select(s, ovs.QoSTable, func(q *ovs.QoS) bool { return match("", q.ExternalIDs) }) {
		ops = append(ops, deleteRow(ovs.QoSTable, q.UUID))
	}
	if len(ports) > 0 {
		for _, bridge := range s.Rows(ovs.BridgeTable) {
			ops = append(ops, mutatePorts(bridge.(*ovs.Bridge), libovsdb.MutateOperationDelete, ports...))
		}
	}
	// The database would remove the ports by itself, but only after it has rejected the removal of a QoS that they
	// refer to.
	for _, uuid := range ports {
		ops = append(ops, deleteRow(ovs.PortTable, uuid))
	}
	if len(ops) == 0 {
		return nil, nil
	}
	if err := s.Commit(ctx, ops...); err != nil {
		return nil, fmt.Errorf("remove OVS ports %v: %w", names, err)
	}
	return names, nil
}

// AttachmentsOn returns the attachments to a network that have a port.
func (v *Switch) AttachmentsOn(ctx context.Context, network string) (map[wire.Attachment]bool, error) {
	on := map[wire.Attachment]bool{}
	s, err := v.session(ctx)
	if err != nil {
		return on, err
	}
	for _, i := range ovsdb.Select(s, ovs.InterfaceTable, func(i *ovs.Interface) bool { return i.ExternalIDs[idNetwork] == network }) {
		if a, ok := attachmentOf(i.ExternalIDs); ok {
			on[a] = true
		}
	}
	return on, nil
}

// attachmentOf returns the attachment whose interface has these external_ids. It returns false for
// interfaces of no sandbox, such as patch ports, tunnels and OVN-Kubernetes' management ports.
func attachmentOf(ids map[string]string) (on wire.Attachment, ok bool) {
	on = wire.Attachment{ContainerID: cmp.Or(ids[idSandbox], ids[ShieldedSandboxKey]), IfName: ids[idIfName]}
	return on, on.ContainerID != "" && on.IfName != ""
}

// portsWhere returns the UUIDs of the ports whose interface matches.
func portsWhere(s *ovsdb.Session, match func(*ovs.Interface) bool) []string {
	matched := map[string]bool{}
	for _, i := range ovsdb.Select(s, ovs.InterfaceTable, match) {
		matched[i.UUID] = true
	}
	var uuids []string
	for _, p := range ovsdb.Select(s, ovs.PortTable, func(p *ovs.Port) bool {
		return slices.ContainsFunc(p.Interfaces, func(uuid string) bool { return matched[uuid] })
	}) {
		uuids = append(uuids, p.UUID)
	}
	return uuids
}

func mutatePorts(bridge *ovs.Bridge, how libovsdb.Mutator, ports ...string) libovsdb.Operation {
	var uuids libovsdb.OvsSet
	for _, uuid := range ports {
		uuids.GoSet = append(uuids.GoSet, libovsdb.UUID{GoUUID: uuid})
	}
	return libovsdb.Operation{
		Op: libovsdb.OperationMutate, Table: ovs.BridgeTable, Where: whereRow(bridge.UUID),
		Mutations: []libovsdb.Mutation{*libovsdb.NewMutation("ports", how, uuids)},
	}
}

// replaceExternalIDs returns the operation that removes keys from the external_ids of an interface, and then adds ids.
func replaceExternalIDs(iface string, ids map[string]string, remove ...any) libovsdb.Operation {
	return libovsdb.Operation{
		Op: libovsdb.OperationMutate, Table: ovs.InterfaceTable,
		Where: whereName(iface),
		Mutations: []libovsdb.Mutation{
			*libovsdb.NewMutation("external_ids", libovsdb.MutateOperationDelete, libovsdb.OvsSet{GoSet: remove}),
			*libovsdb.NewMutation("external_ids", libovsdb.MutateOperationInsert, ovsMap(ids)),
		},
	}
}

// AwaitInstalled waits until ovn-controller has installed an attachment's port. It first gives the port its
// iface-id, if AddPort has withheld that.
func (v *Switch) AwaitInstalled(ctx context.Context, a state.Attachment) error {
	if err := v.setDelayedIfaceID(ctx, a.HostIfName, a.Network); err != nil {
		return err
	}
	return v.awaitInterface(ctx, a.HostIfName, func(i *ovs.Interface) bool { return i.ExternalIDs[idInstalled] == "true" })
}

// awaitInterface waits until ready returns true for a host interface's row. If ctx ends first, the error says which
// program has not processed the interface.
func (v *Switch) awaitInterface(ctx context.Context, name string, ready func(*ovs.Interface) bool) error {
	iface := &ovs.Interface{Name: name}
	for {
		s, err := v.session(ctx)
		if err != nil {
			return err
		}
		err = s.Await(ctx, func() (bool, error) {
			found := findInterface(s, name)
			if found == nil {
				return false, fmt.Errorf("OVS interface %s is gone", name)
			}
			iface = found
			if iface.Error != nil && *iface.Error != "" {
				return false, fmt.Errorf("OVS interface %s: %s", name, *iface.Error)
			}
			return ready(iface), nil
		})
		switch {
		case errors.Is(err, ovsdb.ErrEnded):
			continue
		case errors.Is(err, context.DeadlineExceeded):
			return fmt.Errorf("%s: %w", notInstalledReason(iface), err)
		}
		return err
	}
}

// findInterface returns the interface with a name, or nil if there is none.
func findInterface(s *ovsdb.Session, name string) *ovs.Interface {
	for _, i := range s.Find(ovs.InterfaceTable, name) {
		return i.(*ovs.Interface)
	}
	return nil
}

// notInstalledReason explains whether ovs-vswitchd or OVN has failed to process an interface.
func notInstalledReason(iface *ovs.Interface) string {
	if iface.Ofport == nil {
		// Remedy: Check that ovs-vswitchd is running on the node, and read its log.
		return fmt.Sprintf("ovs-vswitchd has not opened interface %s", iface.Name)
	}
	// Remedy: Run `kubectl ovn-dhcp trace` for the pod, to see which part of OVN has failed.
	return fmt.Sprintf("OVN has not installed logical switch port %q of interface %s", ifaceID(iface.ExternalIDs), iface.Name)
}
