// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package nbdb

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb/hostclient"
)

// server is a northbound database for one test.
type server struct {
	dir string
	via connectionKind // how clients reach it
}

func (s server) endpoint() string { return "unix:" + filepath.Join(s.dir, "nb.sock") }

func startServer(t testing.TB, via connectionKind) server {
	t.Helper()
	dir, err := os.MkdirTemp("", "nb") // a short path, since a socket's has at most 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := server{dir, via}
	db := filepath.Join(dir, "nb.db")
	command(t, "ovsdb-tool", "create", db, "../models/nb/ovn-nb.ovsschema")
	// ovsdb-server starts the command of --run once it listens, and ends when the command does. That is when stdin is
	// closed.
	cmd := exec.Command("ovsdb-server", "--remote=p"+s.endpoint(), "--unixctl="+filepath.Join(dir, "ctl"),
		"--log-file="+filepath.Join(dir, "log"), "--run=echo ready; cat", db)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("ovsdb-server: %v", err)
		}
	})
	if line, err := bufio.NewReader(stdout).ReadString('\n'); err != nil || line != "ready\n" {
		t.Fatalf("ovsdb-server does not start: %q, %v", line, err)
	}
	return s
}

func command(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

func (s server) nbctl(t testing.TB, args ...string) string {
	t.Helper()
	return command(t, "ovn-nbctl", append([]string{"--db=" + s.endpoint(), "--timeout=120"}, args...)...)
}

// session returns a session that lasts as long as the test.
func session(t testing.TB, srv server) *Session {
	t.Helper()
	return start(t, srv, nil).next(t)
}

// running is a client at work.
type running struct {
	sessions chan *Session
	fail     chan error // an error that ends the session
	done     chan struct{}
	err      error // why the client has ended; valid once done is closed
}

// start runs a client until the end of the test.
func start(t testing.TB, srv server, fence *Fence) *running {
	t.Helper()
	if srv.via == hostConnection {
		return run(t, Config{Host: hostclient.New(monitoringClient(t, srv)), Fence: fence})
	}
	return run(t, Config{Server: Server{Endpoint: srv.endpoint()}, Fence: fence})
}

func run(t testing.TB, cfg Config) *running {
	t.Helper()
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	r := &running{sessions: make(chan *Session), fail: make(chan error), done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = c.Run(ctx, func(ctx context.Context, s *Session) error {
			for {
				select {
				case r.sessions <- s:
				case err := <-r.fail:
					return err
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		})
	}()
	t.Cleanup(func() {
		cancel()
		<-r.done
	})
	return r
}

func (r *running) next(t testing.TB) *Session {
	t.Helper()
	select {
	case s := <-r.sessions:
		return s
	case <-r.done:
		t.Fatalf("the client has ended: %v", r.err)
	case <-time.After(time.Minute):
		t.Fatal("no session with the database")
	}
	return nil
}

func apply(t testing.TB, s *Session, key string, want Rows) (Change, error) {
	t.Helper()
	c, err := Diff(key, s.Rows(key, want), want)
	if err != nil {
		return c, err
	}
	return c, s.Apply(t.Context(), c)
}

func mustApply(t testing.TB, s *Session, key string, want Rows) Change {
	t.Helper()
	c, err := apply(t, s, key, want)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Diff(key, s.Rows(key, want), want); err != nil || !again.Empty() {
		t.Fatalf("after %s is applied there is still (error %v)\n%s", key, err, again)
	}
	return c
}

func networkRows() Rows {
	return Rows{
		Switches: []Switch{{Name: testSwitch, ExternalIDs: map[string]string{NetworkKey: "net"}}},
		Ports: []Port{{
			Name: "net_ovn_localnet_port", Switch: testSwitch, Type: "localnet", Addresses: []string{"unknown"},
			Options: map[string]string{"network_name": "physnet"}, Tag: 100, TagRequest: 100,
		}},
	}
}

func TestApply(t *testing.T) { onEachConnection(t, testApply) }

func testApply(t *testing.T, via connectionKind) {
	srv := startServer(t, via)
	s := session(t, srv)
	changed := make(chan string, 1000)
	s.Watch(func(key string) { changed <- key })

	if _, err := apply(t, s, testKey, Rows{Ports: []Port{wantPort()}}); err == nil {
		t.Error("port without switch: no error")
	}
	mustApply(t, s, "network/net", networkRows())
	mustApply(t, s, testKey, Rows{Ports: []Port{wantPort()}})
	if got, want := <-changed, "network/net"; got != want {
		t.Errorf("watch told %q, want %q", got, want)
	}
	if got := srv.nbctl(t, "--bare", "--columns=ports", "list", "Logical_Switch"); len(strings.Fields(got)) != 2 {
		t.Errorf("ports of the switch: %s", got)
	}
	keys := s.Keys()
	slices.Sort(keys)
	if d := cmp.Diff([]string{"network/net", testKey}, keys); d != "" {
		t.Errorf("keys (-want +got):\n%s", d)
	}

	// Our columns and keys change, and other programs' keys stay.
	srv.nbctl(t, "set", "Logical_Switch_Port", testPort, "external_ids:theirs=1", "options:theirs=2", "up=true")
	want := wantPort()
	want.Addresses = []string{"0a:00:00:00:00:01"}
	want.PortSecurity = []string{"0a:00:00:00:00:01"}
	want.Options["requested-chassis"] = "n2"
	mustApply(t, s, testKey, Rows{Ports: []Port{want}})
	network := networkRows()
	network.Ports[0].TagRequest = 0
	mustApply(t, s, "network/net", network)
	for column, value := range map[string]string{
		"external_ids:theirs": `"1"`, "options:theirs": `"2"`, "options:requested-chassis": "n2", "addresses": `["0a:00:00:00:00:01"]`,
	} {
		if got := srv.nbctl(t, "get", "Logical_Switch_Port", testPort, column); got != value {
			t.Errorf("%s is %s, want %s", column, got, value)
		}
	}
	if have := s.Rows(testKey, Rows{}); len(have.Ports) != 1 || !have.Ports[0].Up {
		t.Errorf("port is not up:\n%s", have)
	}

	// A switch can't be removed while it has ports of other groups.
	if _, err := apply(t, s, "network/net", Rows{}); !errors.Is(err, ErrRefused) {
		t.Errorf("removal of a switch that has a pod's port: error %v, want a refusal", err)
	}
	mustApply(t, s, testKey, Rows{})
	mustApply(t, s, "network/net", Rows{})
	if got := srv.nbctl(t, "show"); got != "" {
		t.Errorf("left over: %s", got)
	}
}

func TestAdopt(t *testing.T) { onEachConnection(t, testAdopt) }

func testAdopt(t *testing.T, via connectionKind) {
	srv := startServer(t, via)
	srv.nbctl(t, "ls-add", testSwitch, "--", "lsp-add", testSwitch, testPort, "--",
		"lsp-set-addresses", testPort, "unknown", "--", "set", "Logical_Switch_Port", testPort, "external_ids:theirs=1")
	srv.nbctl(t, "ls-add", "theirs", "--", "lsp-add", "theirs", "ns.n_ns_q")
	id := srv.nbctl(t, "get", "Logical_Switch_Port", testPort, "_uuid")
	before := srv.nbctl(t, "list", "Logical_Switch", "theirs")
	s := session(t, srv)

	mustApply(t, s, "network/net", networkRows())
	mustApply(t, s, testKey, Rows{Ports: []Port{wantPort()}})
	if got := srv.nbctl(t, "get", "Logical_Switch_Port", testPort, "_uuid"); got != id {
		t.Errorf("adopted port is row %s, was %s", got, id)
	}
	if got := srv.nbctl(t, "--bare", "--columns=_uuid", "find", "Logical_Switch", "name="+testSwitch); len(strings.Fields(got)) != 1 {
		t.Errorf("switches of the name: %s", got)
	}

	other := wantPort()
	other.Name = "ns.n_ns_q"
	if _, err := apply(t, s, "port/ns/n/ns/q", Rows{Ports: []Port{other}}); !errors.Is(err, ErrRefused) {
		t.Errorf("port on another switch: error %v, want a refusal", err)
	} else if !strings.Contains(err.Error(), testSwitch) {
		t.Errorf("error does not name the switch: %v", err)
	}
	if after := srv.nbctl(t, "list", "Logical_Switch", "theirs"); after != before {
		t.Errorf("foreign switch is now\n%s", after)
	}
}

// TestRefusedAtCommit checks that a transaction is refused if its name was taken after the rows were read. The server
// finds that only at the end of the transaction, not in one operation.
func TestRefusedAtCommit(t *testing.T) { onEachConnection(t, testRefusedAtCommit) }

func testRefusedAtCommit(t *testing.T, via connectionKind) {
	srv := startServer(t, via)
	s := session(t, srv)
	mustApply(t, s, "network/net", networkRows())
	want := Rows{Ports: []Port{wantPort()}}
	c, err := Diff(testKey, s.Rows(testKey, want), want)
	if err != nil {
		t.Fatal(err)
	}
	srv.nbctl(t, "lsp-add", testSwitch, testPort)
	if err := s.Apply(t.Context(), c); !errors.Is(err, ErrRefused) {
		t.Errorf("error %v, want a refusal", err)
	}
}

// TestRowsAfterApply checks that Rows returns what Apply has written as soon as Apply has returned.
func TestRowsAfterApply(t *testing.T) { onEachConnection(t, testRowsAfterApply) }

func testRowsAfterApply(t *testing.T, via connectionKind) {
	s := session(t, startServer(t, via))
	mustApply(t, s, "network/net", networkRows())
	want := Rows{Ports: []Port{wantPort()}}
	for i := range 300 {
		for _, now := range []Rows{want, {}} {
			mustApply(t, s, testKey, now)
			owned, named := s.Rows(testKey, Rows{}), s.Rows("another", want)
			if len(owned.Ports) != len(now.Ports) || len(named.Ports) != len(now.Ports) {
				t.Fatalf("round %d: want %d port, got %d by its owner and %d by its name", i, len(now.Ports), len(owned.Ports), len(named.Ports))
			}
		}
	}
	if keys := s.Keys(); !slices.Equal(keys, []string{"network/net"}) {
		t.Errorf("keys of what is left: %v", keys)
	}
}

// TestOwnerChanges checks that a row is found by its new owner, and no longer by the former one.
func TestOwnerChanges(t *testing.T) { onEachConnection(t, testOwnerChanges) }

func testOwnerChanges(t *testing.T, via connectionKind) {
	srv := startServer(t, via)
	s := session(t, srv)
	mustApply(t, s, "network/net", networkRows())
	mustApply(t, s, testKey, Rows{Ports: []Port{wantPort()}})
	told := make(chan string, 1000)
	s.Watch(func(key string) { told <- key })
	srv.nbctl(t, "set", "Logical_Switch_Port", wantPort().Name, `external_ids:"ovn-dhcp-ipam/owner"=port/other`)
	late := time.After(time.Minute)
	for key := ""; key != "port/other"; {
		select {
		case key = <-told:
		case <-late:
			t.Fatal("nothing is told of the new owner")
		}
	}
	if before, now := s.Rows(testKey, Rows{}), s.Rows("port/other", Rows{}); len(before.Ports) != 0 || len(now.Ports) != 1 {
		t.Errorf("%d ports of the former owner, %d of the new one", len(before.Ports), len(now.Ports))
	}
}
