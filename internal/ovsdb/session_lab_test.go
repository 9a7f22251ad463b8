// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package ovsdb

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const schema = `{"name":"Test","version":"1.0.0","tables":{"Item":{"isRoot":true,"columns":{"name":{"type":"string"}}}}}`

type item struct {
	UUID string `ovsdb:"_uuid"`
	Name string `ovsdb:"name"`
}

func config(t *testing.T, endpoints ...string) Config {
	t.Helper()
	return Config{
		Server:   Server{Endpoint: strings.Join(endpoints, ","), Log: slog.New(slog.DiscardHandler)},
		Database: MustDatabase(parseSchema(schema), Table{Name: "Item", Row: &item{}, Columns: []string{"name"}}),
	}
}

// server is an ovsdb-server for one test.
type server struct {
	dir      string
	database string // "Test" if empty
	args     []string
	storage  string // the file db if empty
	cmd      *exec.Cmd
}

func (s *server) file(name string) string { return filepath.Join(s.dir, name) }
func (s *server) endpoint() string        { return "unix:" + s.file("sock") }

// newServer starts a server. create has to create its database.
func newServer(t *testing.T, create func(s *server), args ...string) *server {
	t.Helper()
	dir, err := os.MkdirTemp("", "ovsdb") // a short path, since a socket's has at most 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	s := &server{dir: dir, args: args}
	t.Cleanup(func() {
		s.end()
		os.RemoveAll(dir)
	})
	if err := os.WriteFile(s.file("schema"), []byte(schema), 0o600); err != nil {
		t.Fatal(err)
	}
	create(s)
	s.start(t)
	return s
}

func standalone(t *testing.T, args ...string) *server {
	t.Helper()
	return newServer(t, func(s *server) { command(t, "ovsdb-tool", "create", s.file("db"), s.file("schema")) }, args...)
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (s *server) start(t *testing.T) {
	t.Helper()
	s.cmd = exec.Command("ovsdb-server", append([]string{"--remote=p" + s.endpoint(), "--unixctl=" + s.file("ctl"),
		"--log-file=" + s.file("log"), cmp.Or(s.storage, s.file("db"))}, s.args...)...)
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	command(t, "ovsdb-client", "--timeout=120", "wait", s.endpoint(), cmp.Or(s.database, "Test"), "connected")
}

// end kills the server.
func (s *server) end() {
	if s.cmd != nil && s.cmd.Process != nil {
		s.cmd.Process.Kill()
		s.cmd.Wait()
	}
}

func (s *server) signal(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if err := s.cmd.Process.Signal(signal); err != nil {
		t.Fatal(err)
	}
}

// port returns the port on which the server accepts ssl.
func (s *server) port(t *testing.T) string {
	t.Helper()
	log, err := os.ReadFile(s.file("log"))
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`listening on port (\d+)`).FindSubmatch(log)
	if m == nil {
		t.Fatalf("no port in the log of ovsdb-server:\n%s", log)
	}
	return string(m[1])
}

// mute returns an address that accepts connections and never sends anything.
func mute(t *testing.T, network, address string) string {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String() // the kernel accepts connections
}

func insert(name string) libovsdb.Operation {
	return libovsdb.Operation{Op: libovsdb.OperationInsert, Table: "Item", Row: libovsdb.Row{"name": name}}
}

// sessions runs one session after the other until the test ends, and sends each on the channel.
func sessions(t *testing.T, cfg Config) <-chan *Session {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	out, done := make(chan *Session), make(chan struct{})
	go func() {
		defer close(done)
		Run(ctx, cfg, func(ctx context.Context, s *Session) error {
			select {
			case out <- s:
			case <-ctx.Done():
			}
			<-ctx.Done()
			return ctx.Err()
		})
	}()
	t.Cleanup(func() { cancel(); <-done })
	return out
}

func next(t *testing.T, sessions <-chan *Session) *Session {
	t.Helper()
	select {
	case s := <-sessions:
		return s
	case <-time.After(2 * time.Minute):
		t.Fatal("no session")
		return nil
	}
}

func await(t *testing.T, what string, ended <-chan struct{}) {
	t.Helper()
	select {
	case <-ended:
	case <-time.After(2 * time.Minute):
		t.Fatalf("%s did not happen", what)
	}
}

func TestLostSessionIsReplaced(t *testing.T) {
	srv := standalone(t)
	all := sessions(t, config(t, srv.endpoint()))
	s := next(t, all)
	if err := s.Commit(t.Context(), insert("a")); err != nil {
		t.Fatal(err)
	}
	if err := s.Await(t.Context(), func() (bool, error) { return len(s.Rows("Item")) == 1, nil }); err != nil {
		t.Fatal(err)
	}
	srv.end()
	await(t, "the end of the session", s.ended)
	if got := len(s.Rows("Item")); got != 1 {
		t.Errorf("copy of the ended session has %d rows", got)
	}
	if err := s.Commit(t.Context(), insert("b")); err == nil {
		t.Error("an ended session commits")
	}
	srv.start(t)
	s = next(t, all)
	if got := len(s.Rows("Item")); got != 1 {
		t.Errorf("copy of the next session has %d rows", got)
	}
}

func TestNothingLeaks(t *testing.T) {
	srv := standalone(t)
	cfg := config(t, srv.endpoint())
	count := func() (goroutines, files int) {
		fds, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return runtime.NumGoroutine(), len(fds)
	}
	reason := errors.New("enough")
	once := func() {
		if _, err := runOnce(t.Context(), cfg, func(ctx context.Context, s *Session) error {
			if err := s.Commit(ctx, insert("a")); err != nil {
				return err
			}
			return reason
		}); !errors.Is(err, reason) {
			t.Fatal(err)
		}
	}
	once()
	goroutines, files := count()
	for range 50 {
		once()
	}
	// The last goroutine of a context may need a moment to end.
	poll.Eventually(t, func() error {
		nowGoroutines, nowFiles := count()
		if nowGoroutines <= goroutines && nowFiles <= files {
			return nil
		}
		stacks := make([]byte, 1<<20)
		return fmt.Errorf("%d goroutines and %d files after 50 sessions, %d and %d after one\n%s",
			nowGoroutines, nowFiles, goroutines, files, stacks[:runtime.Stack(stacks, true)])
	})
}

// tap returns an endpoint that passes one connection on to the server, and a context that is cancelled as soon as the
// client has sent a text. A test can't give up a request after some time instead, because one that is still unsent then
// is never sent.
func (s *server) tap(t *testing.T, text string) (endpoint string, untilSent context.Context) {
	t.Helper()
	l, err := net.Listen("unix", s.file("tap"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	toServer, err := net.Dial("unix", s.file("sock"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { toServer.Close() })
	untilSent, sent := context.WithCancel(t.Context())
	go func() {
		defer sent()
		toClient, err := l.Accept()
		if err != nil {
			return
		}
		defer toClient.Close()
		go io.Copy(toClient, toServer)
		requests := io.TeeReader(toClient, toServer)
		for seen, buf := "", make([]byte, 4096); !strings.Contains(seen, text); {
			n, err := requests.Read(buf)
			if err != nil {
				return
			}
			seen += string(buf[:n])
		}
		sent()
		io.Copy(toServer, toClient)
	}()
	return "unix:" + s.file("tap"), untilSent
}

// TestCatchUp gives up a transaction while the server hangs. CatchUp must return when the copy has its row.
func TestCatchUp(t *testing.T) {
	t.Parallel()
	srv := standalone(t)
	endpoint, untilSent := srv.tap(t, "given up")
	s := next(t, sessions(t, config(t, endpoint)))
	srv.signal(t, syscall.SIGSTOP)
	if err := s.Commit(untilSent, insert("given up")); !errors.Is(err, context.Canceled) {
		t.Errorf("a server that hangs has answered: %v", err)
	}
	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := s.CatchUp(short); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("while the server hangs, CatchUp returns %v", err)
	}
	srv.signal(t, syscall.SIGCONT)
	if err := s.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := len(s.Rows("Item")); got != 1 {
		t.Errorf("the copy has %d rows", got)
	}
}

// TestServerThatHangs checks that a session ends if the server keeps the connection but no longer answers.
func TestServerThatHangs(t *testing.T) {
	t.Parallel()
	srv := standalone(t)
	s := next(t, sessions(t, config(t, srv.endpoint())))
	if err := s.probe(t.Context(), probeTimeout); err != nil {
		t.Error(err)
	}
	srv.signal(t, syscall.SIGSTOP)
	await(t, "the end of the session", s.ended)
	if err := s.Commit(t.Context(), insert("a")); !errors.Is(err, ErrEnded) || !strings.Contains(err.Error(), "no answer") {
		t.Errorf("got %v, want the reason for the session's end", err)
	}
}

// TestServerThatStopsReading checks that no call hangs if the server stops in the middle of a large request.
func TestServerThatStopsReading(t *testing.T) {
	t.Parallel()
	srv := standalone(t)
	endpoint, untilBegun := srv.tap(t, "xxxx")
	s, err := dial(t.Context(), config(t, endpoint))
	if err != nil {
		t.Fatal(err)
	}
	srv.signal(t, syscall.SIGSTOP)
	defer srv.signal(t, syscall.SIGCONT)
	if err := s.Commit(untilBegun, insert(strings.Repeat("x", 8<<20))); !errors.Is(err, context.Canceled) {
		t.Errorf("large transaction: %v", err)
	}
	if err := s.probe(t.Context(), 100*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("probe: %v", err)
	}
	closed := make(chan struct{})
	go func() { s.close(); close(closed) }()
	if err := s.Commit(t.Context(), insert("a")); !errors.Is(err, ErrEnded) {
		t.Errorf("transaction at the end: %v", err)
	}
	await(t, "the close", closed) // close waits for all goroutines
}

// hasty returns the endpoint of a server that answers two requests, the second one with rows. It closes the
// connection after that many bytes. A real server that is killed does that only now and then.
func hasty(t *testing.T, rows string, bytes int) string {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "sock"))
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer l.Close()
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		requests, left := json.NewDecoder(c), bytes
		for _, result := range []string{"[]", rows} {
			var request struct{ ID json.RawMessage }
			if requests.Decode(&request) != nil {
				return
			}
			answer := fmt.Sprintf(`{"id":%s,"error":null,"result":%s}`, request.ID, result)
			n := min(left, len(answer))
			io.WriteString(c, answer[:n])
			if left -= n; left == 0 {
				return
			}
		}
	}()
	return "unix:" + l.Addr().String()
}

// TestServerThatEndsAtOnce checks that a client notices when a server ends during the dial, after any number of
// bytes, and doesn't wait for a timeout. No goroutine may be left.
func TestServerThatEndsAtOnce(t *testing.T) {
	goroutines := runtime.NumGoroutine()
	const rows = `{"Item":{"6ba7b810-9dad-11d1-80b4-00c04fd430c8":{"initial":{"name":"a"}}}}`
	for bytes := range 200 { // more bytes than the server sends
		cfg := config(t, hasty(t, rows, bytes))
		c, err := connect(t.Context(), cfg.Endpoint, nil, cfg.Database)
		if err == nil {
			await(t, "the end of the connection", c.ended)
			c.close()
			if got := len(c.Rows("Item")); got != 1 {
				t.Errorf("%d rows from a whole answer", got)
			}
		} else if !errors.Is(err, ErrEnded) { // such as a timeout
			t.Fatalf("after %d bytes: %v", bytes, err)
		}
	}
	poll.Eventually(t, func() error {
		if now := runtime.NumGoroutine(); now > goroutines {
			return fmt.Errorf("%d goroutines, %d before", now, goroutines)
		}
		return nil
	})
}

// TestNullByte checks that a string with a null byte is refused before it is sent. The server would close the
// connection, and other changes would be lost too.
func TestNullByte(t *testing.T) {
	t.Parallel()
	s, err := dial(t.Context(), config(t, standalone(t).endpoint()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for name, refused := range map[string]bool{"a\x00b": true, `a\u0000b`: false, "a\\\x00b": true, "ab": false} {
		var refusal *Refusal
		if err := s.Commit(t.Context(), insert(name)); errors.As(err, &refusal) != refused || !refused && err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// TestServerWithoutTheDatabase checks that a server without the database is skipped. A server that has left its
// cluster runs on like that.
func TestServerWithoutTheDatabase(t *testing.T) {
	t.Parallel()
	other := newServer(t, func(s *server) {
		s.database = "Other"
		if err := os.WriteFile(s.file("schema"), []byte(`{"name": "Other", "tables": {}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		command(t, "ovsdb-tool", "create", s.file("db"), s.file("schema"))
	})
	cfg := config(t, other.endpoint(), standalone(t).endpoint())
	for range 20 {
		s, err := dial(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		s.close()
	}
}

// dialWithoutTimeouts dials while virtual time stands still, so a dial that waits for any timeout fails the test.
func dialWithoutTimeouts(t *testing.T, cfg Config) {
	t.Helper()
	realTimeout := time.After(poll.Timeout)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			// Virtual time doesn't advance while a goroutine waits for a channel from outside its bubble.
			select {
			case <-realTimeout:
				cancel()
			case <-ctx.Done():
			}
		}()
		s, err := dial(ctx, cfg)
		if err != nil {
			t.Fatalf("the dial failed, or waited for a server that is down: %v", err)
		}
		s.close()
	})
}

func TestDeadServersInTheList(t *testing.T) {
	t.Parallel()
	srv := standalone(t)
	dir := t.TempDir()
	silent := "unix:" + mute(t, "unix", filepath.Join(dir, "mute"))
	tls := newAuthority(t, "ca").issue(t, t.TempDir())
	refusing := "unix:" + filepath.Join(dir, "nobody")
	slow := []string{silent, "tcp:" + mute(t, "tcp", "127.0.0.1:0"), "ssl:" + mute(t, "tcp", "127.0.0.1:0"), refusing}

	cfg := config(t, append(slow, srv.endpoint())...)
	cfg.TLS = tls
	dialWithoutTimeouts(t, cfg)

	cfg = config(t, slow...)
	cfg.TLS = tls
	began := time.Now()
	s, err := dial(t.Context(), cfg)
	if err == nil {
		s.close()
		t.Fatal("a session with servers that are down")
	}
	if took := time.Since(began); took > connectTimeout+time.Minute {
		t.Errorf("dialling of servers that are down took %v", took)
	}
	for _, endpoint := range slow {
		if !strings.Contains(err.Error(), endpoint) {
			t.Errorf("the error does not say what is with %s: %v", endpoint, err)
		}
	}
}

func TestClusterLeader(t *testing.T) {
	t.Parallel()
	var servers []*server
	var endpoints []string
	for i := range 3 {
		s := newServer(t, func(s *server) {
			if i == 0 {
				command(t, "ovsdb-tool", "--election-timer=3000", "create-cluster", s.file("db"), s.file("schema"), "unix:"+s.file("raft"))
			} else {
				command(t, "ovsdb-tool", "join-cluster", s.file("db"), "Test", "unix:"+s.file("raft"), "unix:"+servers[0].file("raft"))
			}
		})
		servers, endpoints = append(servers, s), append(endpoints, s.endpoint())
	}
	all := sessions(t, config(t, endpoints...))
	leader := func(s *Session) *server {
		for _, srv := range servers {
			if srv.endpoint() == s.endpoint {
				return srv
			}
		}
		t.Fatalf("session with %s", s.endpoint)
		return nil
	}
	rows := 0
	use := func(s *Session) *server {
		t.Helper()
		srv := leader(s)
		if status := command(t, "ovs-appctl", "-t", srv.file("ctl"), "cluster/status", "Test"); !strings.Contains(status, "Role: leader") {
			t.Errorf("the session's server does not lead:\n%s", status)
		}
		if err := s.Commit(t.Context(), insert(fmt.Sprint(rows))); err != nil {
			t.Fatal(err)
		}
		rows++
		if err := s.Await(t.Context(), func() (bool, error) { return len(s.Rows("Item")) == rows, nil }); err != nil {
			t.Fatal(err)
		}
		return srv
	}
	s := next(t, all)
	for range 2 { // the leader dies
		srv := use(s)
		srv.end()
		s = next(t, all)
		srv.start(t)
	}
	// The leader hangs with its connections open until there is another leader.
	srv := use(s)
	srv.signal(t, syscall.SIGSTOP)
	others := config(t, slices.DeleteFunc(endpoints, func(e string) bool { return e == srv.endpoint() })...)
	next(t, sessions(t, others))
	srv.signal(t, syscall.SIGCONT)
	await(t, "the end of the session", s.ended)
	if s = next(t, all); leader(s) == srv {
		t.Error("session with the former leader")
	}
	use(s)
}

// sslServer starts a server that accepts ssl with these files, and returns its endpoint.
func sslServer(t *testing.T, files TLS) (endpoint string) {
	t.Helper()
	s := standalone(t, "--remote=pssl:0:127.0.0.1", "--private-key="+files.PrivateKey, "--certificate="+files.Certificate, "--ca-cert="+files.CACert)
	return "ssl:127.0.0.1:" + s.port(t)
}

func TestSSL(t *testing.T) {
	t.Parallel()
	ca, other := newAuthority(t, "ca"), newAuthority(t, "other")
	cfg := config(t, sslServer(t, ca.issue(t, t.TempDir())))
	dir := t.TempDir()
	cfg.TLS = ca.issue(t, dir)
	refused := func(when, reason string) {
		t.Helper()
		s, err := dial(t.Context(), cfg)
		if err == nil {
			s.close()
		}
		if err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("dial %s: error %v, want one with %q", when, err, reason)
		}
	}
	first, err := dial(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer first.close()

	other.issue(t, dir)
	refused("with the certificates of another authority", "signed by unknown authority")
	own := other.issue(t, t.TempDir())
	ca.issue(t, dir)
	cfg.TLS.PrivateKey, cfg.TLS.Certificate = own.PrivateKey, own.Certificate
	refused("with a certificate of another authority", "ssl:")
	cfg.TLS = ca.issue(t, dir)
	second, err := dial(t.Context(), cfg)
	if err != nil {
		t.Fatalf("with renewed files: %v", err)
	}
	defer second.close()
	for _, s := range []*Session{first, second} {
		if err := s.Commit(t.Context(), insert("a")); err != nil {
			t.Error(err)
		}
	}
}

// TestSSLWithOVSPKI checks that certificates of ovs-pki are accepted, as most installations use them.
func TestSSLWithOVSPKI(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	pki := func(args ...string) {
		cmd := exec.Command("ovs-pki", append([]string{"--dir=" + filepath.Join(dir, "pki"), "--log=" + filepath.Join(dir, "log"), "--batch"}, args...)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}
	pki("init")
	pki("req+sign", "nb", "switch")
	cfg := config(t)
	cfg.TLS = TLS{
		PrivateKey: filepath.Join(dir, "nb-privkey.pem"), Certificate: filepath.Join(dir, "nb-cert.pem"),
		CACert: filepath.Join(dir, "pki/switchca/cacert.pem"),
	}
	cfg.Endpoint = sslServer(t, cfg.TLS)
	s, err := dial(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	s.close()
}
