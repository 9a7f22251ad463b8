//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"strings"
	"testing"
)

// TestDeletedPortLeavesChangedGroup deletes a group's port in the transaction that gives the group another. If the group kept
// the reference, ovsdb-server would crash when the port has returned and leaves the group.
func TestDeletedPortLeavesChangedGroup(t *testing.T) {
	onEachConnection(t, func(t *testing.T, via connectionKind) {
		srv := startServer(t, via)
		s := start(t, srv, nil).next(t)
		port := func(name string) Rows { return Rows{Ports: []Port{{Name: name, Switch: testSwitch}}} }
		diff := func(key string, want Rows) Change {
			c, err := Diff(key, s.Rows(key, want), want)
			check(t, err)
			return c
		}
		mustApply(t, s, "network/net", networkRows())
		mustApply(t, s, "port/old", port("old"))
		mustApply(t, s, "port/new", port("new"))
		mustApply(t, s, "policy/p", policyRows(NewMembers("old")))

		check(t, s.Apply(t.Context(), diff("policy/p", policyRows(NewMembers("old", "new"))), diff("port/old", Rows{})))
		if ports := strings.Fields(srv.nbctl(t, "--bare", "--columns=ports", "list", "Port_Group", "a1")); len(ports) != 1 {
			t.Errorf("the group has the ports %v, want only the new one", ports)
		}
		mustApply(t, s, "port/old", port("old"))
		mustApply(t, s, "policy/p", policyRows(NewMembers("new")))
	})
}
