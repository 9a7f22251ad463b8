// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sync/errgroup"
)

// A Zone is a pair of OVN's databases with their ovn-northd.
type Zone struct {
	// NB and SB are the endpoints of OVN's databases, "unix:PATH", or a comma-separated list for
	// a cluster. SB is "" if there is no southbound database.
	NB, SB string

	lab        *Lab
	dir        string
	northbound *cluster
	southbound *cluster // nil if there is none
}

// addZone prepares a further zone. The zones' directories are named central, central2, and so on.
func (l *Lab) addZone(o Options) *Zone {
	z := &Zone{lab: l, dir: filepath.Join(l.Dir, "central")}
	if len(l.Zones) > 0 {
		z.dir += fmt.Sprint(len(l.Zones) + 1)
	}
	z.northbound = z.newCluster("OVN_Northbound", "ovnnb_db", o.NBServers)
	z.NB = z.northbound.endpoints()
	if !o.NBOnly || o.BareSB {
		z.southbound = z.newCluster("OVN_Southbound", "ovnsb_db", o.SBServers)
		z.SB = z.southbound.endpoints()
	}
	l.Zones = append(l.Zones, z)
	return z
}

// Env returns the environment variables, as NAME=VALUE, with which ovn-nbctl, ovn-sbctl and
// ovn-appctl are of the lab's version and find the zone.
func (z *Zone) Env() []string {
	return append([]string{"OVN_NB_DB=" + z.NB, "OVN_SB_DB=" + z.SB, "OVN_RUNDIR=" + z.dir}, z.lab.release.env()...)
}

// AddRemoteChassis registers the nodes of the other zones, as ovnkube-controller does. A lab without an overlay needs none.
func (z *Zone) AddRemoteChassis(ctx context.Context) error {
	for _, n := range z.lab.Nodes {
		if n.Zone == z || z.lab.Overlay == nil {
			continue
		}
		_, err := z.Sbctl(ctx, "--may-exist", "chassis-add", n.Chassis, "geneve", n.encap.Addr().String(),
			"--", "set", "Chassis", n.Chassis, "hostname="+n.Name, "other_config:is-remote=true")
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitNodes waits until the zone's nodes have joined it, and have installed their flows.
func (z *Zone) awaitNodes(ctx context.Context) error {
	var joined []string
	for _, n := range z.lab.Nodes {
		if n.Zone == z {
			joined = append(joined, "--", "wait-until", "Chassis", n.Chassis)
		}
	}
	if _, err := z.Sbctl(ctx, joined[1:]...); err != nil {
		return err
	}
	_, err := z.Nbctl(ctx, "--wait=hv", "sync")
	return err
}

func (z *Zone) startDatabases(ctx context.Context) error {
	if err := os.Mkdir(z.dir, 0o755); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return z.northbound.start(ctx, z.lab.release.schemaNB()) })
	if z.southbound != nil {
		g.Go(func() error { return z.southbound.start(ctx, z.lab.release.schemaSB()) })
	}
	return g.Wait()
}

// startCentral starts the databases and ovn-northd, and returns when ovn-northd has written to
// the southbound database.
func (z *Zone) startCentral(ctx context.Context) error {
	if err := z.startDatabases(ctx); err != nil {
		return err
	}
	if _, err := z.lab.spawn(z.dir, "ovn-northd", z.centralCommand(context.Background(), z.lab.release.program("ovn-northd"),
		"--ovnnb-db="+z.NB, "--ovnsb-db="+z.SB, "--pidfile", logToConsole, noSyslog)); err != nil {
		return err
	}
	// ovn-controller 23.03 crashes if the southbound database is empty.
	_, err := z.Nbctl(ctx, "--wait=sb", "sync")
	return err
}

// centralCommand returns a command that uses the run directory of the databases.
func (z *Zone) centralCommand(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "OVN_RUNDIR="+z.dir, "OVS_RUNDIR="+z.dir)
	return cmd
}

// StartNB starts the i-th server of the northbound database, counted from 0, after StopNB. It
// returns when the server is connected to the cluster, which needs a majority of the servers.
func (z *Zone) StartNB(ctx context.Context, i int) error { return z.northbound.startServer(ctx, i) }

// StopNB kills the i-th server of the northbound database with SIGKILL. If it was the leader,
// the others need a second or two to elect a new one.
func (z *Zone) StopNB(i int) error { return z.northbound.servers[i].stop() }

// NBLeader returns the number of the northbound database's leader, counted from 0. It waits
// until there is a leader.
func (z *Zone) NBLeader(ctx context.Context) (int, error) { return z.northbound.awaitLeader(ctx, -1) }

// SBLeader is NBLeader for the southbound database.
func (z *Zone) SBLeader(ctx context.Context) (int, error) { return z.southbound.awaitLeader(ctx, -1) }

// MoveNBLeader makes the leader of the northbound database's cluster transfer its leadership to
// another server, as it does before it compacts its file. It returns the new leader. Both
// servers keep running.
func (z *Zone) MoveNBLeader(ctx context.Context) (int, error) { return z.northbound.moveLeader(ctx) }

// MoveSBLeader is MoveNBLeader for the southbound database.
func (z *Zone) MoveSBLeader(ctx context.Context) (int, error) { return z.southbound.moveLeader(ctx) }

// Nbctl runs ovn-nbctl on the zone's northbound database and returns its output. In a cluster it
// first waits for a leader. If the leader changes meanwhile, Nbctl can return an error although
// the change was made.
func (z *Zone) Nbctl(ctx context.Context, args ...string) (string, error) {
	return z.northbound.run(ctx, "ovn-nbctl", args...)
}

// Sbctl is Nbctl for the southbound database, with ovn-sbctl.
func (z *Zone) Sbctl(ctx context.Context, args ...string) (string, error) {
	return z.southbound.run(ctx, "ovn-sbctl", args...)
}

// toolTimeout keeps a tool from waiting for ever.
const toolTimeout = "--timeout=60"
