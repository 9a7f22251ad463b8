// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"fmt"

	"github.com/google/uuid"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// In a database that is shared with OVN-Kubernetes, most ports are its own. With Config.Topology the server doesn't
// send these. That is right as long as none of them matters, and a session notices when one may:
//
//   - The server refuses a new port as a duplicate.
//   - A port group that is read has a port that the copy lacks.
//   - A switch that is read belongs to no group, and is of another topology.
//
// The session then ends, and all later ones have all ports.

// topologyKey is the key of external_ids under which OVN-Kubernetes names the topology of a switch or a pod's port.
const topologyKey = "k8s.ovn.org/topology"

// portsOfTopology returns the conditions for Config.Topology.
func portsOfTopology(topology string) []libovsdb.Condition {
	if topology == "" {
		return nil
	}
	return []libovsdb.Condition{
		libovsdb.NewCondition(externalIDs, libovsdb.ConditionIncludes, ovsMap(map[string]string{topologyKey: topology})),
		libovsdb.NewCondition("type", libovsdb.ConditionEqual, "localnet"),
		libovsdb.NewCondition("type", libovsdb.ConditionEqual, "router"),
	}
}

// scope is that of a session whose copy lacks ports. A session with all ports has none; the methods accept nil.
type scope struct {
	topology string
	// end ends the session, and cause returns why it has ended.
	end   context.CancelCauseFunc
	cause func() error
}

// serveInScope calls serve with the scope of a new session.
func (c *Client) serveInScope(ctx context.Context, s *ovsdb.Session, serve serveFunc) error {
	if c.topology == "" {
		return serve(ctx, s, nil)
	}
	if c.needsAllPorts.Load() {
		all := libovsdb.NewCondition("_uuid", libovsdb.ConditionNotEqual, uuidAtom(uuid.Nil.String()))
		if err := s.Restrict(ctx, portTable, []libovsdb.Condition{all}); err != nil {
			return fmt.Errorf("read all ports: %w", err)
		}
		return serve(ctx, s, nil)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := serve(ctx, s, &scope{
		topology: c.topology,
		cause:    func() error { return context.Cause(ctx) },
		end: func(why error) {
			c.needsAllPorts.Store(true)
			cancel(fmt.Errorf("the ports of others are read from now on, since %w", why))
		},
	})
	if c.needsAllPorts.Load() {
		return context.Cause(ctx)
	}
	return err
}

// err returns an error once the session has ended. What was derived from its copy must not be written then.
func (sc *scope) err() error {
	if sc == nil {
		return nil
	}
	return sc.cause()
}

// checkRefusal ends the session if a port that it doesn't have may be in the way of these operations.
func (sc *scope) checkRefusal(refusal *ovsdb.Refusal, ops []operation) {
	duplicate := refusal.Reason == "duplicate uuid" || refusal.Reason == "constraint violation" && refusal.Operation >= len(ops)
	if sc == nil || !duplicate {
		return
	}
	for _, op := range ops {
		if op.Table == portTable && (op.Op == libovsdb.OperationInsert || op.Row["name"] != nil) {
			sc.end(fmt.Errorf("a new port may exist already: %s", refusal.Details))
			return
		}
	}
}

// checkUnknownPorts ends the session if a port group has ports that the copy lacks.
func (sc *scope) checkUnknownPorts(group string, uuids []string) {
	if sc != nil && len(uuids) > 0 {
		sc.end(fmt.Errorf("port group %s has port %s", group, uuids[0]))
	}
}

// checkSwitches ends the session if the ports of a switch may be of interest, and missing.
func (sc *scope) checkSwitches(switches []Switch) {
	for _, s := range switches {
		if sc != nil && s.Owner == "" && s.ExternalIDs[topologyKey] != sc.topology {
			sc.end(fmt.Errorf("switch %s is not of topology %s", s.Name, sc.topology))
		}
	}
}
