// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	ovnlab "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestMain(m *testing.M) { ovnlab.Main(m) }

// recordedSite is a real OVN whose northbound database has rows that were recorded from OVN-Kubernetes.
type recordedSite struct {
	*ovnlab.Lab
	*memory
	t *testing.T
}

func ovn25(t *testing.T) string {
	dir, err := ovnlab.OVN25()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// newRecordedDatabase returns a site without nodes.
func newRecordedDatabase(t *testing.T, file string) recordedSite {
	return newRecordedSite(t, ovnlab.Options{OVN: ovn25(t), NBOnly: true}, file)
}

// onEachRelease runs a test on an OVN without ACL tiers, and on one with them.
func onEachRelease(t *testing.T, file string, test func(*testing.T, recordedSite)) {
	for name, ovn := range map[string]string{"default": "", "25.03": ovn25(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newRecordedSite(t, ovnlab.Options{OVN: ovn}, file))
		})
	}
}

func newRecordedSite(t *testing.T, options ovnlab.Options, file string) recordedSite {
	s := recordedSite{ovnlab.New(t, options), newMemory(), t}
	var schema libovsdb.DatabaseSchema
	s.decode(s.run(exec.Command("ovsdb-client", "get-schema", s.NB, "OVN_Northbound")), &schema)
	var tables map[string][]map[string]any
	s.decode(strings.ReplaceAll(recording(t, file), "11111111-2222-4333-8444-555555555555", "node1"), &tables)
	transaction := []any{schema.Name}
	for table, rows := range tables {
		for _, recorded := range rows {
			row := map[string]any{}
			for name, value := range recorded {
				if column := schema.Tables[table].Columns[name]; column != nil {
					row[name] = notation(value, column.TypeObj.Key.Type == libovsdb.TypeUUID)
				}
			}
			transaction = append(transaction, map[string]any{"op": "insert", "table": table, "uuid": recorded["_uuid"], "row": row})
		}
	}
	text, err := json.Marshal(transaction)
	if err != nil {
		t.Fatal(err)
	}
	if out := s.run(exec.Command("ovsdb-client", "transact", s.NB, string(text))); strings.Contains(out, `"error"`) {
		t.Fatalf("load %s: %s", file, out)
	}
	return s
}

// notation returns a recorded value in the notation of RFC 7047.
func notation(value any, isUUID bool) any {
	var elements []any
	switch v := value.(type) {
	case map[string]any:
		for key, e := range v {
			elements = append(elements, []any{key, e})
		}
		return []any{"map", elements}
	case []any:
		for _, e := range v {
			elements = append(elements, notation(e, isUUID))
		}
		return []any{"set", elements}
	}
	if isUUID {
		return []any{"uuid", value}
	}
	return value
}

func (s recordedSite) decode(text string, into any) {
	s.t.Helper()
	if err := json.Unmarshal([]byte(text), into); err != nil {
		s.t.Fatal(err)
	}
}

func (s recordedSite) run(cmd *exec.Cmd) string {
	s.t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%.200s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func (s recordedSite) nbctl(args ...string) string {
	s.t.Helper()
	out, err := s.Nbctl(s.t.Context(), args...)
	if err != nil {
		s.t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

func (s recordedSite) await(what string, holds func() bool) {
	s.t.Helper()
	poll.Eventually(s.t, func() error {
		if holds() {
			return nil
		}
		return fmt.Errorf("still waiting for %s; problems:\n%s", what, s.reported())
	})
}

// control starts a controller, and returns when it has written its first round.
func (s recordedSite) control(plugin string) (stop func()) {
	s.t.Helper()
	c, err := New(Config{Source: s.memory, NB: s.NB, PluginType: plugin, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Run(ctx); ctx.Err() == nil {
			s.t.Errorf("controller ended: %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	s.await("first round", c.loop.inStep.Load)
	return stop
}

// rows returns a line for each row that matches the expression with, but not without. "" stands for no condition.
func (s recordedSite) rows(with, without string) []string {
	s.t.Helper()
	args := []string{"--format=csv", "--data=bare", "--no-headings"}
	for _, table := range []string{"Logical_Switch", "Port_Group", "Address_Set", "ACL", "QoS", "Logical_Router", "DHCP_Options"} {
		args = append(args, "--", "list", table)
	}
	args = append(args, "--", "--columns=_uuid,name,addresses,port_security,options,external_ids", "list", "Logical_Switch_Port")
	include, exclude := regexp.MustCompile(with), regexp.MustCompile(without)
	rows := slices.DeleteFunc(strings.Split(s.nbctl(args...), "\n"), func(row string) bool {
		return row == "" || !include.MatchString(row) || without != "" && exclude.MatchString(row)
	})
	slices.Sort(rows)
	return rows
}

// unchanged returns a function that checks that some rows are still as they are now.
func (s recordedSite) unchanged(with, without string) func() {
	s.t.Helper()
	before := s.rows(with, without)
	if len(before) == 0 {
		s.t.Fatalf("no rows with %q and without %q", with, without)
	}
	return func() {
		s.t.Helper()
		if d := cmp.Diff(before, s.rows(with, without)); d != "" {
			s.t.Errorf("rows (-before +now):\n%s", d)
		}
	}
}

func (s recordedSite) wantNoRows(with, without string) {
	s.t.Helper()
	if rows := s.rows(with, without); len(rows) > 0 {
		s.t.Errorf("rows with %q and without %q:\n%s", with, without, strings.Join(rows, "\n"))
	}
}

// plug attaches a network namespace to the recorded port of a pod.
func (s recordedSite) plug(pod, address string) {
	s.t.Helper()
	ctx, node, port := s.t.Context(), s.Nodes[0], "shop.lan_shop_"+pod
	mac := strings.Fields(s.nbctl("lsp-get-addresses", port))[0]
	netns, err := s.AddNetns(pod)
	if err != nil {
		s.t.Fatal(err)
	}
	s.run(node.Command(ctx, "ip", "link", "add", "name", pod, "up", "type", "veth", "peer", "name", "eth0", "address", mac, "netns", filepath.Base(netns)))
	s.run(s.InNetns(ctx, pod, "ip", "address", "add", address+"/24", "dev", "eth0"))
	s.run(s.InNetns(ctx, pod, "ip", "link", "set", "eth0", "up"))
	s.run(node.Command(ctx, "ovs-vsctl", "add-port", "br-int", pod, "--", "set", "Interface", pod, "external_ids:iface-id="+port,
		"external_ids:iface-id-ver="+s.nbctl("get", "Logical_Switch_Port", port, "options:iface-id-ver")))
	s.run(node.Command(ctx, "ovs-vsctl", "--timeout=120", "wait-until", "Interface", pod, "external_ids:ovn-installed=true"))
}

func (s recordedSite) ping(pod, to string) bool {
	return s.InNetns(s.t.Context(), pod, "ping", "-c1", "-W1", to).Run() == nil
}

func (s recordedSite) wantPasses(pod, to string) {
	s.t.Helper()
	s.nbctl("--wait=hv", "sync")
	s.await(fmt.Sprintf("%s reaches %s", pod, to), func() bool { return s.ping(pod, to) })
}

func (s recordedSite) wantBlocked(pod, to string) {
	s.t.Helper()
	s.nbctl("--wait=hv", "sync")
	s.await(fmt.Sprintf("%s doesn't reach %s", pod, to), func() bool { return !s.ping(pod, to) })
}

// staysBlocked pings until the returned function is called, which checks that no answer has come.
func (s recordedSite) staysBlocked(pod, to string) func() {
	s.t.Helper()
	s.wantBlocked(pod, to)
	ping, err := ovnlab.StartProcess(s.InNetns(s.t.Context(), pod, "ping", "-O", "-i0.01", to), filepath.Join(s.t.TempDir(), "ping"))
	if err != nil {
		s.t.Fatal(err)
	}
	output := func() string {
		out, err := os.ReadFile(ping.Log)
		if err != nil {
			s.t.Fatal(err)
		}
		return string(out)
	}
	s.await("the first ping", func() bool { return strings.Contains(output(), "icmp_seq=") })
	return func() {
		s.t.Helper()
		s.nbctl("--wait=hv", "sync")
		passes := s.ping(pod, to)
		_ = ping.Cmd.Process.Kill()
		<-ping.Ended
		out := output()
		if answers := strings.Count(out, "bytes from"); passes || answers > 0 || !strings.Contains(out, "no answer yet") {
			s.t.Errorf("%s reaches %s: %v, with %d answers meanwhile:\n%.300s", pod, to, passes, answers, out)
		}
	}
}
