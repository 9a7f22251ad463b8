// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package nbdb

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/go-logr/logr"
	"github.com/ovn-org/libovsdb/client"
	"github.com/ovn-org/libovsdb/model"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb/hostclient"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

type connectionKind string

const (
	ownConnection  connectionKind = "own"
	hostConnection connectionKind = "host"
)

func onEachConnection(t *testing.T, test func(*testing.T, connectionKind)) {
	for _, via := range []connectionKind{ownConnection, hostConnection} {
		t.Run(string(via), func(t *testing.T) { test(t, via) })
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// connectedClient returns a libovsdb client that monitors nothing yet.
func connectedClient(t testing.TB, srv server, models model.ClientDBModel, options ...client.Option) client.Client {
	t.Helper()
	c, err := client.NewOVSDBClient(models, append(options, client.WithEndpoint(srv.endpoint()), client.WithLogger(new(logr.Discard())))...)
	check(t, err)
	check(t, c.Connect(t.Context()))
	t.Cleanup(c.Close)
	return c
}

// monitoringClient returns a client like ovnkube-controller's: it reconnects, and monitors everything.
func monitoringClient(t testing.TB, srv server) client.Client {
	t.Helper()
	c := connectedClient(t, srv, must(nb.FullDatabaseModel()), client.WithReconnect(time.Minute, backoff.NewConstantBackOff(20*time.Millisecond)))
	_, err := c.MonitorAll(t.Context())
	check(t, err)
	return c
}

// catchUp returns when a session has all that the server has.
func catchUp(t testing.TB, s *Session) {
	t.Helper()
	check(t, s.session.Commit(t.Context()))
	if host, ok := s.session.(*ovsdb.HostSession); ok {
		check(t, host.Resync(t.Context()))
	}
}

// successor waits for the session after s.
func (r *running) successor(t *testing.T, s *Session) *Session {
	t.Helper()
	var next *Session
	poll.Eventually(t, poll.True("the next session", func() bool {
		next = r.next(t)
		return next != s
	}))
	return next
}

// whileDisconnected cuts all clients off, and calls f with another way to the server.
func (s server) whileDisconnected(t *testing.T, f func(other server)) {
	t.Helper()
	other := server{dir: filepath.Join(s.dir, "other"), via: ownConnection}
	check(t, os.MkdirAll(other.dir, 0o700))
	remote := func(verb string, of server) {
		command(t, "ovs-appctl", "-t", filepath.Join(s.dir, "ctl"), "ovsdb-server/"+verb+"-remote", "p"+of.endpoint())
	}
	remote("remove", s)
	remote("add", other)
	command(t, "ovsdb-client", "--timeout=120", "wait", other.endpoint(), "OVN_Northbound", "connected")
	f(other)
	remote("add", s)
}

// TestReconnect checks that deletions during an outage are noticed, of which libovsdb tells nothing,
// and that the fence holds across it.
func TestReconnect(t *testing.T) { onEachConnection(t, testReconnect) }

func testReconnect(t *testing.T, via connectionKind) {
	srv := startServer(t, via)
	r := start(t, srv, &Fence{Name: "x", Leader: "a", Elected: elected})
	s := r.next(t)
	port := Rows{Ports: []Port{wantPort()}}
	mustApply(t, s, "network/net", networkRows())
	mustApply(t, s, testKey, port)

	srv.whileDisconnected(t, func(other server) { other.nbctl(t, "lsp-del", testPort) })
	s = r.successor(t, s)
	if keys := s.Keys(); !slices.Equal(keys, []string{"network/net"}) {
		t.Errorf("groups after the outage = %v, want only the network", keys)
	}
	mustApply(t, s, testKey, port)
	srv.wantFence(t, "a 1 of fence")

	srv.whileDisconnected(t, func(other server) { start(t, other, &Fence{Name: "x", Leader: "b", Elected: elected}).next(t) })
	if _, err := apply(t, r.successor(t, s), testKey, Rows{}); !errors.Is(err, ErrSuperseded) {
		t.Errorf("write after another leader has come = %v, want %v", err, ErrSuperseded)
	}
}

// logLines is a log that a test can wait for.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

func (l logLines) await(t *testing.T, text string) {
	t.Helper()
	for deadline := time.After(time.Minute); ; {
		select {
		case line := <-l:
			if strings.Contains(line, text) {
				return
			}
			t.Log(line)
		case <-deadline:
			t.Fatalf("nothing was logged with %q", text)
		}
	}
}

func runOn(t *testing.T, host client.Client) (*running, logLines) {
	t.Helper()
	log := make(logLines, 100)
	return run(t, Config{Server: Server{Log: slog.New(slog.NewTextHandler(log, nil))}, Host: hostclient.New(host)}), log
}

// TestHostThatConnectsByHand has a client without WithReconnect, which gets a new cache with each connection.
func TestHostThatConnectsByHand(t *testing.T) {
	t.Parallel()
	srv := startServer(t, hostConnection)
	host := connectedClient(t, srv, must(nb.FullDatabaseModel()))
	r, log := runOn(t, host)
	const unmonitored = "does not monitor table Logical_Switch"
	if _, err := apply(t, r.next(t), "network/net", networkRows()); err == nil || !strings.Contains(err.Error(), unmonitored) {
		t.Errorf("write without a monitor = %v, want %q", err, unmonitored)
	}

	host.Disconnect()
	log.await(t, "not connected")
	check(t, host.Connect(t.Context()))
	log.await(t, unmonitored)
	_, err := host.MonitorAll(t.Context())
	check(t, err)
	told := make(chan string, 100)
	r.next(t).Watch(func(key string) { told <- key })
	srv.nbctl(t, "ls-del", testSwitch)
	await(t, told, "network/net")
}

func TestHostModelLacksColumn(t *testing.T) {
	type bareSwitch struct {
		UUID string `ovsdb:"_uuid"`
		Name string `ovsdb:"name"`
	}
	srv := startServer(t, hostConnection)
	srv.nbctl(t, "ls-add", testSwitch)
	host := connectedClient(t, srv, must(model.NewClientDBModel("OVN_Northbound", map[string]model.Model{switchTable: &bareSwitch{}})))
	_, err := host.MonitorAll(t.Context())
	check(t, err)
	_, log := runOn(t, host)
	log.await(t, "for column external_ids")
}

// eventless is a client whose queue of events is always full.
type eventless struct{ HostClient }

func (eventless) Watch(func(string, any)) func() { return func() {} }

func TestHostThatDropsEvents(t *testing.T) {
	srv := startServer(t, hostConnection)
	s := run(t, Config{Host: eventless{hostclient.New(monitoringClient(t, srv))}}).next(t)
	mustApply(t, s, "network/net", networkRows())
	mustApply(t, s, testKey, Rows{Ports: []Port{wantPort()}})
	mustApply(t, s, "policy/p", policyRows(NewMembers(testPort)))
	var told []string
	s.Watch(func(key string) { told = append(told, key) })
	srv.nbctl(t, "lsp-del", testPort)
	catchUp(t, s)
	if !slices.Contains(told, testKey) || !slices.Contains(told, "policy/p") {
		t.Errorf("a resync reports %v, want the port and its policy", told)
	}
	mustApply(t, s, "policy/p", Rows{})
}

// TestNullByteKeepsConnection checks that a tenant's text can't make the server hang up on the host.
func TestNullByteKeepsConnection(t *testing.T) {
	s := session(t, startServer(t, hostConnection))
	if _, err := apply(t, s, "set/s", setRows(NewMembers("a\x00"))); !errors.Is(err, ErrRefused) {
		t.Errorf("write of a null byte = %v, want %v", err, ErrRefused)
	}
	mustApply(t, s, "set/s", setRows(NewMembers("a")))
}

// stuck is a client that ignores contexts, as libovsdb's does while its server doesn't read.
type stuck struct {
	HostClient
	called, release chan struct{}
}

func (s stuck) Echo(context.Context) error {
	close(s.called)
	<-s.release
	return nil
}

func TestRunEndsThoughHostHangs(t *testing.T) {
	host := stuck{called: make(chan struct{}), release: make(chan struct{})}
	defer close(host.release)
	c, err := New(Config{Server: Server{Log: slog.New(slog.DiscardHandler)}, Host: host})
	check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-host.called
		cancel()
	}()
	if err := c.Run(ctx, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v, want %v", err, context.Canceled)
	}
}
