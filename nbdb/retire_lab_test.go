// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package nbdb

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// startNorthd gives a server a southbound database and an ovn-northd, whose process it returns.
func (s server) startNorthd(t *testing.T) *os.Process {
	t.Helper()
	path := func(name string) string { return filepath.Join(s.dir, name) }
	spawn := func(name string, args ...string) *os.Process {
		cmd := exec.Command(name, append(args, "--unixctl="+path(name+".ctl"))...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		check(t, cmd.Start())
		t.Cleanup(func() {
			cmd.Process.Kill()
			cmd.Wait()
		})
		return cmd.Process
	}
	command(t, "ovsdb-tool", "create", path("sb.db"), "../models/sb/ovn-sb.ovsschema")
	spawn("ovsdb-server", "--remote=punix:"+path("sb.sock"), path("sb.db"))
	northd := spawn("ovn-northd", "--ovnnb-db="+s.endpoint(), "--ovnsb-db=unix:"+path("sb.sock"))
	s.nbctl(t, "--wait=sb", "sync")
	return northd
}

// TestRetiredRows checks that switches and port groups stay in the database until ovn-northd has seen them empty, that they
// are filled again if they are wanted before, and that a later session deletes those that no program has taken.
func TestRetiredRows(t *testing.T) { onEachConnection(t, testRetiredRows) }

func testRetiredRows(t *testing.T, via connectionKind) {
	srv := startServer(t, via)
	northd := srv.startNorthd(t)
	// The group has a random UUID, like one that was taken over from OVN-Kubernetes.
	srv.nbctl(t, "pg-add", "a1")
	r := start(t, srv, nil)
	s := r.next(t)
	policy := policyRows(NewMembers("net_ovn_localnet_port"))
	create := func() {
		mustApply(t, s, "network/net", networkRows())
		mustApply(t, s, "policy/p", policy)
	}
	remove := func() {
		mustApply(t, s, "policy/p", Rows{})
		mustApply(t, s, "network/net", Rows{})
	}
	list := func(columns, table string) string { return srv.nbctl(t, "--bare", "--columns="+columns, "list", table) }
	create()
	mustApply(t, s, "policy/taken", Rows{PortGroups: []PortGroup{{Name: "taken"}}})
	before := list("ports,acls", "Port_Group")
	uuid := srv.nbctl(t, "get", "Port_Group", "a1", "_uuid")
	srv.nbctl(t, "--wait=sb", "sync")
	check(t, northd.Signal(syscall.SIGSTOP))

	remove()
	if left := list("name", "ACL") + list("name", "Logical_Switch_Port"); left != "" {
		t.Errorf("the rows are not empty: %s", left)
	}
	if keys := s.Keys(); !slices.Equal(keys, []string{"policy/taken"}) {
		t.Errorf("the session has the groups %q", keys)
	}
	if rows := s.Rows("network/net", networkRows()); !rows.Empty() {
		t.Errorf("the session still has\n%s", rows)
	}
	create()
	if got := srv.nbctl(t, "get", "Port_Group", "a1", "_uuid"); got != uuid {
		t.Errorf("the port group was replaced: its UUID is %s, want %s", got, uuid)
	}
	if got := list("ports,acls", "Port_Group"); !sameSet(strings.Fields(got), strings.Fields(before)) {
		t.Errorf("the port groups have %q, want %q", got, before)
	}

	remove()
	mustApply(t, s, "policy/taken", Rows{})
	srv.nbctl(t, "set", "Port_Group", "taken", "external_ids:owner=another")
	r.fail <- errors.New("the session ends")
	r.successor(t, s)
	if got := list("name", "Logical_Switch"); got != testSwitch {
		t.Errorf("before ovn-northd has caught up, the switches are %q", got)
	}
	check(t, northd.Signal(syscall.SIGCONT))
	poll.Eventually(t, poll.True("the deletion of the unused rows", func() bool {
		return list("name", "Logical_Switch") == "" && list("name", "Port_Group") == "taken"
	}))
	srv.nbctl(t, "wait-until", "NB_Global", ".", "options:max_tunid!=none")
}
