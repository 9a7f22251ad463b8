// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/ovn-org/libovsdb/ovsdb"
)

// This file writes the rows of programs that don't run in a simulation.

// writeForeignPorts writes ports as OVN-Kubernetes has them for its default network, with a switch for each node.
func writeForeignPorts(ctx context.Context, endpoint string, ports int) error {
	const onNode = 100
	var ops []ovsdb.Operation
	for first := 0; first < ports; first += onNode {
		node := fmt.Sprint("node-", first/onNode)
		var members []any
		for i := first; i < min(first+onNode, ports); i++ {
			a, id := attachmentOf(i), uuid.NewString()
			members = append(members, ovsdb.UUID{GoUUID: id})
			ops = append(ops, insertion(portTable, id, ovsdb.Row{
				"name":          "others_" + a.pod,
				"addresses":     a.mac + " " + a.addr,
				"port_security": a.mac + " " + a.addr,
				"options":       pairs("iface-id-ver", id, "requested-chassis", node),
				"external_ids":  pairs("namespace", "others", "pod", "true"),
			}))
		}
		ops = append(ops, insertion(switchTable, uuid.NewString(), ovsdb.Row{"name": node, "ports": ovsdb.OvsSet{GoSet: members}}))
	}
	_, err := transactOnce(ctx, endpoint, "OVN_Northbound", ops)
	return err
}

// bindPorts writes the southbound rows that ovn-northd and each node's ovn-controller would make of the pods' ports.
func (s *simulation) bindPorts(ctx context.Context) error {
	selected, err := transactOnce(ctx, s.lab.NB, "OVN_Northbound", []ovsdb.Operation{{
		Op: ovsdb.OperationSelect, Table: portTable, Columns: []string{"name", "external_ids"},
	}})
	if err != nil {
		return err
	}
	externalIDs := map[any]any{}
	for _, port := range selected[0].Rows {
		externalIDs[port["name"]] = port["external_ids"]
	}
	var ops []ovsdb.Operation
	for _, table := range []string{"Multicast_Group", "Port_Binding", "Datapath_Binding", "Chassis"} {
		ops = append(ops, ovsdb.Operation{Op: ovsdb.OperationDelete, Table: table, Where: []ovsdb.Condition{
			ovsdb.NewCondition("_uuid", ovsdb.ConditionNotEqual, ovsdb.UUID{GoUUID: uuid.Nil.String()}),
		}})
	}
	chassis := map[string]ovsdb.UUID{}
	for i := range s.nodes {
		id, encap := uuid.NewString(), uuid.NewString()
		chassis[s.node(i)] = ovsdb.UUID{GoUUID: id}
		ops = append(ops,
			insertion("Encap", encap, ovsdb.Row{"type": "geneve", "ip": attachmentOf(i).addr, "chassis_name": s.node(i)}),
			insertion("Chassis", id, ovsdb.Row{"name": s.node(i), "hostname": s.node(i), "encaps": ovsdb.UUID{GoUUID: encap}}))
	}
	pods := map[string][]int{}
	for i := range s.attached {
		pods[s.tenant(i)] = append(pods[s.tenant(i)], i)
	}
	key := 0
	for _, onSwitch := range pods {
		key++
		datapath := ovsdb.UUID{GoUUID: uuid.NewString()}
		var members []any
		for n, i := range onSwitch {
			id := uuid.NewString()
			members = append(members, ovsdb.UUID{GoUUID: id})
			ops = append(ops, insertion("Port_Binding", id, ovsdb.Row{
				"logical_port": s.port(i), "datapath": datapath, "tunnel_key": n + 1,
				"chassis": chassis[s.node(i)], "external_ids": externalIDs[s.port(i)],
			}))
		}
		ops = append(ops,
			insertion("Datapath_Binding", datapath.GoUUID, ovsdb.Row{"tunnel_key": key}),
			insertion("Multicast_Group", uuid.NewString(), ovsdb.Row{"name": "_MC_flood", "datapath": datapath, "tunnel_key": 32768, "ports": ovsdb.OvsSet{GoSet: members}}))
	}
	_, err = transactOnce(ctx, s.lab.SB, "OVN_Southbound", ops)
	return err
}

func insertion(table, id string, row ovsdb.Row) ovsdb.Operation {
	return ovsdb.Operation{Op: ovsdb.OperationInsert, Table: table, UUID: id, Row: row}
}

func pairs(keysAndValues ...string) ovsdb.OvsMap {
	m := ovsdb.OvsMap{GoMap: map[any]any{}}
	for pair := range slices.Chunk(keysAndValues, 2) {
		m.GoMap[pair[0]] = pair[1]
	}
	return m
}

// transactOnce makes a transaction on a connection of its own. endpoint is a unix socket.
func transactOnce(ctx context.Context, endpoint, database string, ops []ovsdb.Operation) ([]ovsdb.OperationResult, error) {
	conn, err := net.Dial("unix", strings.TrimPrefix(endpoint, "unix:"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	request := map[string]any{"id": 0, "method": "transact", "params": ovsdb.NewTransactArgs(database, ops...)}
	if err := json.NewEncoder(conn).Encode(request); err != nil {
		return nil, fmt.Errorf("write to %s: %w", database, err)
	}
	var answer struct{ Result []ovsdb.OperationResult }
	if err := json.NewDecoder(conn).Decode(&answer); err != nil {
		return nil, fmt.Errorf("read from %s: %w", database, err)
	}
	for _, result := range answer.Result {
		if result.Error != "" {
			return nil, fmt.Errorf("transaction in %s: %s: %s", database, result.Error, result.Details)
		}
	}
	if len(answer.Result) != len(ops) {
		return nil, fmt.Errorf("transaction in %s: %d results for %d operations", database, len(answer.Result), len(ops))
	}
	return answer.Result, nil
}
