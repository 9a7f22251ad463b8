// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package nbdb

import (
	"errors"
	"testing"
)

// scoped starts a client for the topology localnet, on a database with a network of ours and a pod of OVN-Kubernetes.
func scoped(t *testing.T) (server, *running, *Session) {
	srv := startServer(t, ownConnection)
	srv.nbctl(t, "ls-add", "node1", "--", "lsp-add", "node1", "shop_web", "--", "set", "Logical_Switch_Port", "shop_web", "external_ids:pod=true")
	r := run(t, Config{Server: Server{Endpoint: srv.endpoint()}, Topology: "localnet"})
	s := r.next(t)
	mustApply(t, s, "network", networkRows())
	return srv, r, s
}

func localnetPod(name string) Rows {
	return Rows{Ports: []Port{{Name: name, Switch: testSwitch, ExternalIDs: map[string]string{topologyKey: "localnet"}}}}
}

func TestScopeLeavesOutOtherPorts(t *testing.T) {
	_, _, s := scoped(t)
	mustApply(t, s, "pod", localnetPod("ours"))
	mustApply(t, s, "group", Rows{PortGroups: []PortGroup{{Name: "group", Ports: NewMembers("ours")}}})
	if _, err := apply(t, s, "pod", Rows{}); err != nil {
		t.Fatal(err)
	}
	mustApply(t, s, "group", Rows{PortGroups: []PortGroup{{Name: "group", Ports: NewMembers()}}})
	if ports := s.session.Rows(portTable); len(ports) != 1 {
		t.Errorf("the copy has the ports %v, want only the localnet port", ports)
	}
	if err := s.scope.err(); err != nil {
		t.Errorf("the session has ended: %v", err)
	}
}

// TestScopeWidens checks that a port outside the scope is treated as without a scope, in the next session.
func TestScopeWidens(t *testing.T) {
	group := func() Rows { return Rows{PortGroups: []PortGroup{{Name: "group", Ports: NewMembers()}}} }
	for name, tt := range map[string]struct {
		before Rows
		nbctl  []string
		want   Rows
	}{
		"a port with the wanted name is adopted": {
			nbctl: []string{"lsp-add", testSwitch, "ours"},
			want:  localnetPod("ours"),
		},
		"a renamed port without topology is put right": {
			before: localnetPod("ours"),
			nbctl:  []string{"remove", "Logical_Switch_Port", "ours", "external_ids", `"` + topologyKey + `"`, "--", "set", "Logical_Switch_Port", "ours", "name=other"},
			want:   localnetPod("ours"),
		},
		"a stranger leaves a port group": {
			before: group(),
			nbctl:  []string{"pg-set-ports", "group", "shop_web"},
			want:   group(),
		},
	} {
		t.Run(name, func(t *testing.T) {
			srv, r, s := scoped(t)
			mustApply(t, s, "key", tt.before)
			srv.nbctl(t, tt.nbctl...)
			catchUp(t, s)
			if _, err := apply(t, s, "key", tt.want); errors.Is(err, ErrRefused) {
				t.Errorf("Apply blames the change: %v", err)
			}
			if s.scope.err() == nil {
				t.Fatal("the session goes on")
			}
			if change := mustApply(t, r.successor(t, s), "key", tt.want); change.Empty() {
				t.Error("the next session finds nothing to change")
			}
		})
	}
}

func TestScopeWidensForAnotherTopology(t *testing.T) {
	srv, r, s := scoped(t)
	ids := []string{`external_ids:"` + NetworkKey + `"=blue`, `external_ids:"` + topologyKey + `"=layer2`}
	srv.nbctl(t, append([]string{"ls-add", "blue", "--", "set", "Logical_Switch", "blue"}, ids...)...)
	srv.nbctl(t, append([]string{"lsp-add", "blue", "theirs", "--", "set", "Logical_Switch_Port", "theirs"}, ids...)...)
	catchUp(t, s)
	s.Rows(Unowned("blue"), Rows{})
	if _, err := apply(t, s, "pod", localnetPod("ours")); err == nil {
		t.Fatal("the session writes, although it has missed a port")
	}
	if rows := r.successor(t, s).Rows(Unowned("blue"), Rows{}); len(rows.Ports) != 1 {
		t.Errorf("the next session has the rows\n%s", rows)
	}
}

// TestScopeWidensForSwitch checks that a port which has lost its topology is found when it keeps its switch from going.
func TestScopeWidensForSwitch(t *testing.T) {
	srv, r, s := scoped(t)
	mustApply(t, s, "pod", localnetPod("ours"))
	srv.nbctl(t, "remove", "Logical_Switch_Port", "ours", "external_ids", `"`+topologyKey+`"`)
	catchUp(t, s)
	if _, err := apply(t, s, "network", Rows{}); err == nil || errors.Is(err, ErrRefused) {
		t.Fatalf("deleting the switch: error %v, want the end of the session", err)
	}
	if rows := r.successor(t, s).Rows("pod", Rows{}); len(rows.Ports) != 1 {
		t.Errorf("the next session has the rows\n%s", rows)
	}
}
