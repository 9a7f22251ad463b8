//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/types/100"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// cniHost is a host beside the lab's nodes. It has two devices on the physical network: eth0, and a port of the
// bridge cni0. It has the CNI project's plugins, and runs our daemon for their plugin dhcp.
type cniHost struct {
	world
	tools         string // folders with the plugins, as a list like PATH
	socket, state string
	// root is where the daemon sees the host's root directory; "" if it is at /.
	root string
	// netnsDir is a prefix for the paths of network namespaces that the plugins get.
	netnsDir string
	reserved string // the DHCP server's file of reserved addresses
	// stockFlags gives the daemon the command line of the stock daemon.
	stockFlags bool
	log        *os.File
	daemon     *exec.Cmd // nil if none is running
}

// quickRenewal makes clients renew their leases after three seconds.
var quickRenewal = []string{"--dhcp-option=option:T1,3", "--dhcp-option=option:T2,30"}

func newCNIHost(t *testing.T, dnsmasqArgs ...string) *cniHost {
	t.Helper()
	tools := kube.ToolPath(t, "cni")
	dir := t.TempDir()
	h := &cniHost{
		tools:    tools,
		socket:   filepath.Join(dir, "cni", "dhcp.sock"),
		state:    filepath.Join(dir, "state"),
		reserved: filepath.Join(dir, "reserved"),
	}
	if err := os.WriteFile(h.reserved, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	dnsmasqArgs = append(dnsmasqArgs, "--dhcp-hostsfile="+h.reserved, "--dhcp-option=option:dns-server,10.1.192.2", "--dhcp-option=option:domain-name,example.org")
	l := lab.New(t, lab.Options{DNSMasqArgs: dnsmasqArgs})
	l.ReportStack(t, "CNI dhcp daemon")
	h.world = world{Site: &site.Site{Lab: l}, t: t}
	log, err := os.Create(filepath.Join(dir, "log"))
	h.must(err)
	h.log = log
	h.addNetns("host")
	for i, device := range []string{"eth0", "eth1"} {
		out, err := l.InPhys(t.Context(), "ip", "link", "add", fmt.Sprint("host", i), "up", "master", l.Phys.Bridge,
			"type", "veth", "peer", "name", device, "netns", filepath.Base(l.NetnsPath("host"))).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	h.runIn("host", "ip", "link", "add", "cni0", "up", "type", "bridge")
	h.runIn("host", "ip", "link", "set", "eth0", "up")
	h.runIn("host", "ip", "link", "set", "eth1", "up", "master", "cni0")
	t.Cleanup(func() {
		if h.daemon != nil {
			h.stop(syscall.SIGTERM)
		}
		if t.Failed() {
			t.Logf("the daemon's log:\n%s\nthe DHCP server's:\n%s", h.logText(), l.DHCP.Log())
		}
		h.must(h.log.Close())
	})
	return h
}

func (h *cniHost) logText() string {
	h.t.Helper()
	data, err := os.ReadFile(h.log.Name())
	h.must(err)
	return string(data)
}

// command returns the command that runs our daemon.
func (h *cniHost) command(args ...string) *exec.Cmd {
	h.t.Helper()
	bin, err := binaries()
	h.must(err)
	wrapper, err := shipped.Wrapper("dhcp")
	h.must(err)
	listen := []string{"--socket", h.socket}
	if h.stockFlags {
		listen = []string{"daemon", "-socketpath", h.socket}
	}
	program := []string{h.root + filepath.Join(bin, "ovn-dhcp-ipam"), "dhcp"}
	args = slices.Concat(wrapper, program, listen, []string{"--state-dir", h.root + h.state, "--log-level", "debug"}, args)
	if h.root != "" {
		args = slices.Concat([]string{"unshare", "--mount", "--propagation", "slave", "sh", "-c", containerScript, "sh"}, args, []string{"--host-prefix", h.root})
	}
	cmd := h.Lab.InNetns(context.Background(), "host", args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = h.log, h.log
	return cmd
}

// containerScript is a shell script that runs a command as if it were in a container. containedRoot has the host's
// root directory, with everything that is mounted there later. /run is empty.
const (
	containedRoot   = "/mnt/host"
	containerScript = "mount -t tmpfs tmpfs /mnt && mkdir " + containedRoot + " && mount --rbind / " + containedRoot + ` && mount -t tmpfs tmpfs /run && exec "$@"`
)

// start starts the daemon, and returns when it listens.
func (h *cniHost) start(args ...string) {
	h.t.Helper()
	h.daemon = h.command(args...)
	h.must(h.daemon.Start())
	h.eventually(func() string {
		conn, err := net.Dial("unix", h.socket)
		if err != nil {
			return err.Error()
		}
		h.must(conn.Close())
		return ""
	})
}

// stop ends the daemon by a signal.
func (h *cniHost) stop(s syscall.Signal) {
	h.t.Helper()
	h.must(h.daemon.Process.Signal(s))
	err := h.daemon.Wait()
	h.daemon = nil
	if s == syscall.SIGTERM && err != nil {
		h.t.Errorf("the daemon ended with %v", err)
	}
}

// stopAndAssertSocketRemoved stops the daemon, and checks that it removes its socket.
func (h *cniHost) stopAndAssertSocketRemoved() {
	h.t.Helper()
	h.stop(syscall.SIGTERM)
	if _, err := os.Stat(h.socket); !errors.Is(err, os.ErrNotExist) {
		h.t.Errorf("the socket is left: %v", err)
	}
}

func (h *cniHost) programPath(program string) string {
	h.t.Helper()
	for _, dir := range filepath.SplitList(h.tools) {
		path := filepath.Join(dir, program)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	h.t.Fatalf("there is no %s in %s", program, h.tools)
	return ""
}

// conf returns the configuration of a network for a plugin.
func (h *cniHost) conf(plugin, device string, changes map[string]any) map[string]any {
	c := map[string]any{
		"cniVersion": "1.0.0", "name": "lan", "type": plugin, map[string]string{"macvlan": "master", "bridge": "bridge"}[plugin]: device,
		"ipam": map[string]any{
			"type": "dhcp", "daemonSocketPath": h.socket, "priority": 50,
			"provide": []any{map[string]any{"option": "host-name", "fromArg": "K8S_POD_NAME"}},
		},
	}
	for k, v := range changes {
		c[k] = v
	}
	return c
}

// pluginCommand returns the command for a plugin's call, as a container runtime runs it.
func (h *cniHost) pluginCommand(command, program string, conf map[string]any, netns string) *exec.Cmd {
	h.t.Helper()
	data, err := json.Marshal(conf)
	h.must(err)
	cmd := h.Lab.InNetns(h.t.Context(), "host", h.programPath(program))
	cmd.Env = append(os.Environ(), "CNI_COMMAND="+command, "CNI_CONTAINERID="+netns, "CNI_NETNS="+h.netnsDir+h.Lab.NetnsPath(netns),
		"CNI_IFNAME=net1", "CNI_ARGS=IgnoreUnknown=1;K8S_POD_NAME="+netns, "CNI_PATH="+h.tools)
	cmd.Stdin = bytes.NewReader(data)
	return cmd
}

// call makes a plugin's call; the result is nil for a command that has none.
func (h *cniHost) call(command string, conf map[string]any, netns string) (*types100.Result, error) {
	h.t.Helper()
	return runPlugin(h.pluginCommand(command, conf["type"].(string), conf, netns))
}

func runPlugin(cmd *exec.Cmd) (*types100.Result, error) {
	out, err := cmd.Output()
	if err != nil {
		var cniError types.Error
		if json.Unmarshal(out, &cniError) == nil && cniError.Msg != "" {
			return nil, &cniError
		}
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	if len(out) == 0 {
		return nil, nil
	}
	result, err := types100.NewResult(out)
	if err != nil {
		return nil, fmt.Errorf("result %s: %w", out, err)
	}
	return types100.GetResult(result)
}

// records returns the paths of the daemon's records.
func (h *cniHost) records() []string {
	h.t.Helper()
	records, err := filepath.Glob(filepath.Join(h.state, "*", "*.json"))
	h.must(err)
	return records
}

// assertNoRecords checks that the daemon has no records.
func (h *cniHost) assertNoRecords() {
	h.t.Helper()
	if records := h.records(); len(records) > 0 {
		h.t.Errorf("records are left: %v", records)
	}
}

// ackCount returns how often the server has granted an address.
func (h *cniHost) ackCount(addr net.IP) int {
	return strings.Count(h.Lab.DHCP.Log(), "DHCPACK("+h.Lab.Phys.Bridge+") "+addr.String()+" ")
}

// leasedPod is a pod with the lease that the daemon got for it.
type leasedPod struct {
	conf  map[string]any
	netns string
	mac   string
	addr  net.IP
}

// attach adds a pod to a network.
func (h *cniHost) attach(conf map[string]any, name string) leasedPod {
	h.t.Helper()
	a := leasedPod{conf: conf, netns: h.addNetns(name)}
	result, err := h.call("ADD", conf, a.netns)
	h.must(err)
	a.addr = result.IPs[0].Address.IP
	for _, i := range result.Interfaces {
		if i.Sandbox != "" {
			a.mac = i.Mac
		}
	}
	if h.lease(a.mac) == nil {
		h.t.Fatalf("the server has no lease for %s of %s", a.mac, name)
	}
	return a
}
