// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sync/errgroup"
)

func (l *Lab) startDatabases(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.northbound.start(ctx, l.release.schemaNB()) })
	if l.southbound != nil {
		g.Go(func() error { return l.southbound.start(ctx, l.release.schemaSB()) })
	}
	return g.Wait()
}

// startCentral starts the databases and ovn-northd, and returns when ovn-northd has written to
// the southbound database.
func (l *Lab) startCentral(ctx context.Context) error {
	if err := l.startDatabases(ctx); err != nil {
		return err
	}
	if _, err := l.spawn(l.centralDir(), "ovn-northd", l.centralCommand(context.Background(), l.release.program("ovn-northd"),
		"--ovnnb-db="+l.NB, "--ovnsb-db="+l.SB, "--pidfile", logToConsole, noSyslog)); err != nil {
		return err
	}
	// ovn-controller 23.03 crashes if the southbound database is empty.
	_, err := l.Nbctl(ctx, "--wait=sb", "sync")
	return err
}

func (l *Lab) centralDir() string { return filepath.Join(l.Dir, "central") }

// centralCommand returns a command that uses the run directory of the databases.
func (l *Lab) centralCommand(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "OVN_RUNDIR="+l.centralDir(), "OVS_RUNDIR="+l.centralDir())
	return cmd
}

// StartNB starts the i-th server of the northbound database, counted from 0, after StopNB. It
// returns when the server is connected to the cluster, which needs a majority of the servers.
func (l *Lab) StartNB(ctx context.Context, i int) error { return l.northbound.startServer(ctx, i) }

// StopNB kills the i-th server of the northbound database with SIGKILL. If it was the leader,
// the others need a second or two to elect a new one.
func (l *Lab) StopNB(i int) error { return l.northbound.servers[i].stop() }

// NBLeader returns the number of the northbound database's leader, counted from 0. It waits
// until there is a leader.
func (l *Lab) NBLeader(ctx context.Context) (int, error) { return l.northbound.awaitLeader(ctx, -1) }

// SBLeader is NBLeader for the southbound database.
func (l *Lab) SBLeader(ctx context.Context) (int, error) { return l.southbound.awaitLeader(ctx, -1) }

// MoveNBLeader makes the leader of the northbound database's cluster transfer its leadership to
// another server, as it does before it compacts its file. It returns the new leader. Both
// servers keep running.
func (l *Lab) MoveNBLeader(ctx context.Context) (int, error) { return l.northbound.moveLeader(ctx) }

// MoveSBLeader is MoveNBLeader for the southbound database.
func (l *Lab) MoveSBLeader(ctx context.Context) (int, error) { return l.southbound.moveLeader(ctx) }

// Nbctl runs ovn-nbctl on the lab's northbound database and returns its output. In a cluster it
// first waits for a leader. If the leader changes meanwhile, Nbctl can return an error although
// the change was made.
func (l *Lab) Nbctl(ctx context.Context, args ...string) (string, error) {
	return l.northbound.run(ctx, "ovn-nbctl", args...)
}

// Sbctl is Nbctl for the southbound database, with ovn-sbctl.
func (l *Lab) Sbctl(ctx context.Context, args ...string) (string, error) {
	return l.southbound.run(ctx, "ovn-sbctl", args...)
}

// toolTimeout keeps a tool from waiting for ever.
const toolTimeout = "--timeout=60"
