// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package ovsdb

import (
	"errors"
	"strings"
	"testing"
)

func wantUnusable(t *testing.T, cfg Config, reason string) {
	t.Helper()
	err := cfg.Reach(t.Context())
	// A relay holds transactions back for 30 seconds before it admits that it has no source.
	for tries := 0; errors.Is(err, errNoAnswer) && tries < 8; tries++ {
		err = cfg.Reach(t.Context())
	}
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("Reach(%s) = %v, want an error with %q", cfg.Endpoint, err, reason)
	}
}

// wantWrite checks that a session is with a server, and has a row as soon as it has written it.
func wantWrite(t *testing.T, s *Session, on *server) {
	t.Helper()
	before := len(s.Rows("Item"))
	if err := s.Commit(t.Context(), insert("a")); err != nil {
		t.Fatal(err)
	}
	if got := len(s.Rows("Item")); got != before+1 || s.endpoint != on.endpoint() {
		t.Errorf("%d rows on %s, want %d on %s", got, s.endpoint, before+1, on.endpoint())
	}
}

func (s *server) promote(t *testing.T) {
	t.Helper()
	command(t, "ovs-appctl", "-t", s.file("ctl"), "ovsdb-server/disconnect-active-ovsdb-server")
}

func (s *server) demote(t *testing.T, active *server) {
	t.Helper()
	command(t, "ovs-appctl", "-t", s.file("ctl"), "ovsdb-server/set-active-ovsdb-server", active.endpoint())
	command(t, "ovs-appctl", "-t", s.file("ctl"), "ovsdb-server/connect-active-ovsdb-server")
}

func TestRelayThatLosesItsSource(t *testing.T) {
	t.Parallel()
	source := standalone(t)
	relay := newServer(t, func(s *server) { s.storage = "relay:Test:" + source.endpoint() })
	cfg := config(t, relay.endpoint())
	all := sessions(t, cfg)
	s := next(t, all)
	for range 100 {
		wantWrite(t, s, relay)
	}
	source.end()
	await(t, "the end of the session", s.ended)
	wantUnusable(t, cfg, "not connected to the source")
	source.start(t)
	wantWrite(t, next(t, all), relay)
}

func TestActiveBackupFailover(t *testing.T) {
	t.Parallel()
	first := standalone(t)
	second := standalone(t, "--sync-from="+first.endpoint())
	wantUnusable(t, config(t, second.endpoint()), "read-only")
	all := sessions(t, config(t, second.endpoint(), first.endpoint()))
	wantWrite(t, next(t, all), first)

	// An idle session follows.
	second.promote(t)
	first.demote(t, second)
	s := next(t, all)
	wantWrite(t, s, second)

	// A write is not blamed for the server's state.
	first.promote(t)
	second.demote(t, first)
	if err := s.Commit(t.Context(), insert("b")); !errors.Is(err, ErrEnded) {
		t.Errorf("Commit on a backup = %v, want %v", err, ErrEnded)
	}
	wantWrite(t, next(t, all), first)
}

func TestReadOnlyServerIsLastChoice(t *testing.T) {
	t.Parallel()
	active := standalone(t)
	backup := standalone(t, "--sync-from="+active.endpoint())
	active.end()
	cfg := config(t, backup.endpoint(), active.endpoint())
	cfg.AllowReadOnly = true
	all := sessions(t, cfg)
	if err := next(t, all).Commit(t.Context(), insert("a")); !errors.Is(err, errReadOnly) || errors.Is(err, ErrEnded) {
		t.Errorf("Commit on a backup = %v, want %v in a session that goes on", err, errReadOnly)
	}
	active.start(t)
	wantWrite(t, next(t, all), active)
}

func TestClusterID(t *testing.T) {
	t.Parallel()
	create := func(s *server) {
		command(t, "ovsdb-tool", "create-cluster", s.file("db"), s.file("schema"), "unix:"+s.file("raft"))
	}
	ours, other, alone := newServer(t, create), newServer(t, create), standalone(t)
	cid := "cid:" + strings.TrimSpace(command(t, "ovsdb-tool", "db-cid", ours.file("db")))
	wantUnusable(t, config(t, other.endpoint(), cid), "is in cluster")
	wantUnusable(t, config(t, alone.endpoint(), cid), "has no cluster ID")
	s := next(t, sessions(t, config(t, other.endpoint(), cid, alone.endpoint(), ours.endpoint())))
	wantWrite(t, s, ours)

	entries := func() int { return strings.Count(command(t, "ovsdb-tool", "show-log", ours.file("db")), "eid:") }
	before := entries()
	if err := checkWritable(t.Context(), s.transact); err != nil {
		t.Fatal(err)
	}
	if after := entries(); after != before || before == 0 {
		t.Errorf("the cluster's log has %d entries after a probe, and had %d", after, before)
	}
}
