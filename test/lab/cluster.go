// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// A cluster is the servers of one of OVN's databases. A single server serves a file without a cluster.
type cluster struct {
	lab     *Lab
	name    string // the database's name in its schema
	servers []*database
}

// newCluster prepares the servers of a database. Their files are named after file.
func (z *Zone) newCluster(name, file string, servers int) *cluster {
	c := &cluster{lab: z.lab, name: name}
	for i := range servers {
		d := &database{lab: z.lab, dir: z.dir, name: file, command: z.centralCommand}
		if servers > 1 {
			d.name = fmt.Sprint(file, i+1)
		}
		c.servers = append(c.servers, d)
	}
	return c
}

// endpoints returns where the servers listen, as a comma-separated list.
func (c *cluster) endpoints() string {
	var endpoints []string
	for _, d := range c.servers {
		endpoints = append(endpoints, d.endpoint())
	}
	return strings.Join(endpoints, ",")
}

// start creates the database, starts its servers and waits until all of them serve it.
func (c *cluster) start(ctx context.Context, schema string) error {
	if err := c.create(ctx, schema); err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	for i := range c.servers {
		g.Go(func() error { return c.startServer(gctx, i) })
	}
	return g.Wait()
}

// create creates the database's files. In a cluster, the first server founds the cluster and the others join it.
func (c *cluster) create(ctx context.Context, schema string) error {
	first := c.servers[0]
	if len(c.servers) == 1 {
		return first.create(ctx, schema)
	}
	raft := func(d *database) string { return "unix:" + d.path(".raft") }
	if _, err := output(c.lab.release.command(ctx, "ovsdb-tool", "--election-timer=3000", "create-cluster", // a busy machine elects others too easily by default
		first.path(".db"), schema, raft(first))); err != nil {
		return err
	}
	for _, d := range c.servers[1:] {
		if _, err := output(c.lab.release.command(ctx, "ovsdb-tool", "join-cluster", d.path(".db"), c.name, raft(d), raft(first))); err != nil {
			return err
		}
	}
	return nil
}

// startServer starts the i-th server. It returns when the server is connected to the cluster.
func (c *cluster) startServer(ctx context.Context, i int) error {
	ctx, cancel := c.lab.bounded(ctx)
	defer cancel()
	d := c.servers[i]
	if err := d.start(ctx); err != nil {
		return err
	}
	return await(ctx, d.name+" to be part of the cluster", func() bool {
		s, err := c.state(ctx, d)
		return err == nil && s.Connected
	})
}

// moveLeader makes the leader transfer its leadership to another server, and returns that one's number.
func (c *cluster) moveLeader(ctx context.Context) (int, error) {
	if len(c.servers) == 1 {
		return 0, fmt.Errorf("move the leader: %s has one server", c.name)
	}
	old, err := c.awaitLeader(ctx, -1)
	if err != nil {
		return 0, err
	}
	if _, err := output(c.lab.release.command(ctx, "ovs-appctl", "-t", c.servers[old].path(".ctl"), "cluster/failure-test", "transfer-leadership")); err != nil {
		return 0, err
	}
	return c.awaitLeader(ctx, old)
}

// awaitLeader waits for a leader other than the given server; -1 allows any.
func (c *cluster) awaitLeader(ctx context.Context, other int) (leader int, err error) {
	ctx, cancel := c.lab.bounded(ctx)
	defer cancel()
	err = await(ctx, "a leader of "+c.name, func() bool {
		for i, d := range c.servers {
			if s, err := c.state(ctx, d); err == nil && s.Leader && i != other {
				leader = i
				return true
			}
		}
		return false
	})
	return leader, err
}

// run runs ovn-nbctl or ovn-sbctl, and returns its output. In a cluster it first waits for a leader.
func (c *cluster) run(ctx context.Context, tool string, args ...string) (string, error) {
	if len(c.servers) > 1 {
		if _, err := c.awaitLeader(ctx, -1); err != nil { // the tool tries each server once
			return "", err
		}
	}
	return output(c.lab.release.command(ctx, tool, append([]string{"--db=" + c.endpoints(), toolTimeout}, args...)...))
}

// serverState is a server's role in the cluster, from the table Database of the database
// _Server, ovsdb-server(5). A server without a cluster is its own leader.
type serverState struct{ Leader, Connected bool }

// stateTimeout limits a server's answer. A server that is frozen leads no longer.
const stateTimeout = time.Second

// state asks a server for its role.
func (c *cluster) state(ctx context.Context, d *database) (serverState, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", d.path(".sock"))
	if err != nil {
		return serverState{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := conn.SetDeadline(time.Now().Add(stateTimeout)); err != nil {
		return serverState{}, err
	}
	if _, err := fmt.Fprintf(conn, `{"id":0,"method":"transact","params":["_Server",{"op":"select","table":"Database",
		"where":[["name","==",%q]],"columns":["leader","connected"]}]}`, c.name); err != nil {
		return serverState{}, err
	}
	var reply struct {
		Result []struct{ Rows []serverState }
	}
	if err := json.NewDecoder(conn).Decode(&reply); err != nil {
		return serverState{}, fmt.Errorf("read the state of %s: %w", d.name, err)
	}
	if len(reply.Result) != 1 || len(reply.Result[0].Rows) != 1 {
		return serverState{}, fmt.Errorf("%s does not serve %s", d.name, c.name)
	}
	return reply.Result[0].Rows[0], nil
}
