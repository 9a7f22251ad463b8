//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// captureReleases starts tcpdump with these arguments, and returns when it is ready. The returned function
// waits for the first n RELEASEs, and returns what tcpdump prints of them.
func (h *cniHost) captureReleases(n int, in func(context.Context, string, ...string) *exec.Cmd, args ...string) func() string {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), waitTimeout)
	h.t.Cleanup(cancel)
	// -p leaves promiscuous mode off. The filter expects the message type as the first option:
	// code 53, length 1, value 7 (RELEASE).
	args = append(args, "-p", "-nn", "-c", fmt.Sprint(n), "--immediate-mode", "udp dst port 67 and udp[248:2] = 0x3501 and udp[250] = 7")
	cmd := in(ctx, "tcpdump", args...)
	var frames bytes.Buffer
	cmd.Stdout = &frames
	stderr, err := cmd.StderrPipe()
	h.must(err)
	h.must(cmd.Start())
	messages := bufio.NewScanner(stderr)
	for ready := false; !ready; ready = strings.HasPrefix(messages.Text(), "listening on") {
		if !messages.Scan() {
			h.t.Fatalf("tcpdump has ended: %v", cmd.Wait())
		}
	}
	return func() string {
		for messages.Scan() { // until tcpdump has ended
		}
		if err := cmd.Wait(); err != nil {
			h.t.Fatalf("%d RELEASEs were awaited by tcpdump %s: %v; captured:\n%s", n, args, err, frames.String())
		}
		return frames.String()
	}
}

// TestCNIDHCPDaemon has the CNI project's plugins get leases from our daemon. The leases must survive
// both a stop and a crash of the daemon.
func TestCNIDHCPDaemon(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t, quickRenewal...)
	h.start()
	// The plugin bridge deletes the interface before it has the lease released.
	for plugin, device := range map[string]string{"macvlan": "eth0", "bridge": "cni0"} {
		t.Run(plugin, func(t *testing.T) {
			h.t = t
			h.testLeaseLifecycle(h.conf(plugin, device, nil), h.addNetns("of-"+plugin))
		})
	}
	h.t = t
	netns := h.addNetns("of-guide")
	_, err := h.call("ADD", h.conf("macvlan", "eth0", nil), netns)
	h.must(err)
	shown := manual.Output{Page: "docs/guides/cni-dhcp-daemon.md", Command: "ip -brief -4 address show net1", Varies: []string{`net1\S*`}}
	manual.Shows(h.t, shown, func() string { return h.runIn(netns, "ip", strings.Fields(shown.Command)[1:]...) })
	h.stopAndAssertSocketRemoved()

	h.stockFlags = true
	for i, broadcast := range []bool{false, true} {
		h.start(fmt.Sprint("-broadcast=", broadcast))
		if got := h.firstDiscoverAsksForBroadcast(fmt.Sprint("stock", i)); got != broadcast {
			t.Errorf("with -broadcast=%v, the first DISCOVER has the broadcast flag: %v", broadcast, got)
		}
		h.stopAndAssertSocketRemoved()
	}
}

// firstDiscoverAsksForBroadcast attaches a pod, and returns the broadcast flag of its first DISCOVER.
func (h *cniHost) firstDiscoverAsksForBroadcast(name string) bool {
	h.t.Helper()
	server := h.openStationIn(h.Lab.PhysNetns(), h.Lab.Phys.Bridge, nil, h.Lab.Phys.Gateway)
	pod := h.attach(h.conf("macvlan", "eth0", nil), name)
	const headers = 14 + 20 + 8 // Ethernet, IPv4 and UDP
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); {
		frame := h.receive(server, deadline)
		m, err := dhcpv4.FromBytes(frame[min(headers, len(frame)):])
		if err == nil && m.MessageType() == dhcpv4.MessageTypeDiscover && m.ClientHWAddr.String() == pod.mac {
			return m.IsBroadcast()
		}
	}
	h.t.Fatalf("no DISCOVER of pod %s has arrived", name)
	return false
}

// TestCNIDHCPHostPrefix runs the daemon in a container that has the host's root directory
// elsewhere. The daemon must find the socket's directory and the network namespaces there, even if
// their paths contain a symbolic link.
func TestCNIDHCPHostPrefix(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t, quickRenewal...)
	if target, err := os.Readlink("/var/run"); err != nil || target != "/run" && target != "../run" {
		t.Fatalf("/var/run is to be a link to /run: %q, %v", target, err)
	}
	h.root, h.netnsDir = containedRoot, "/var"
	h.start()
	h.testLeaseLifecycle(h.conf("macvlan", "eth0", nil), h.addNetns("web"))
	h.stopAndAssertSocketRemoved()
}

// TestCNIDHCPHostPrefixChanges moves the daemon out of its container. Pods must keep their leases.
func TestCNIDHCPHostPrefixChanges(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t, quickRenewal...)
	h.root = containedRoot
	h.start()
	pod := h.attach(h.conf("macvlan", "eth0", nil), "web")
	h.stopAndAssertSocketRemoved()
	h.root = ""
	h.start()
	acks := h.ackCount(pod.addr)
	h.eventually(func() string {
		if h.ackCount(pod.addr) == acks {
			return "the lease was not renewed"
		}
		return ""
	})
	if n := h.releaseCount(pod); n != 0 {
		t.Errorf("the lease was released %d times", n)
	}
	_, err := h.call("DEL", pod.conf, pod.netns)
	h.must(err)
	h.eventually(func() string {
		if h.lease(pod.mac) != nil {
			return "the server still has the lease"
		}
		return ""
	})
	h.assertNoRecords()
	h.stopAndAssertSocketRemoved()
}

func (h *cniHost) testLeaseLifecycle(conf map[string]any, netns string) {
	h.t.Helper()
	result, err := h.call("ADD", conf, netns)
	h.must(err)
	addr := result.IPs[0].Address
	if got := result.IPs[0].Gateway.String(); got != h.Lab.Phys.Gateway.String() {
		h.t.Errorf("gateway %s", got)
	}
	// The plugin macvlan returns the DNS of its configuration instead.
	if conf["type"] == "bridge" && (result.DNS.Domain != "example.org" || len(result.DNS.Nameservers) != 1) {
		h.t.Errorf("DNS %+v", result.DNS)
	}
	if got := h.runIn(netns, "ip", "route", "show", "default"); !strings.Contains(got, h.Lab.Phys.Gateway.String()+" dev net1") || !strings.Contains(got, "metric 50") {
		h.t.Errorf("default route %q", got)
	}
	h.assertPing(netns, h.Lab.Phys.Gateway.String())
	mac := strings.Fields(h.runIn(netns, "ip", "-br", "link", "show", "net1"))[2]
	if h.lease(mac) == nil {
		h.t.Fatalf("the server has no lease for %s", mac)
	}
	if got, want := string(h.lease(mac).ClientID), "\x00"+netns+"/lan/net1"; got != want {
		h.t.Errorf("client id %q, want %q", got, want)
	}
	if got := h.lease(mac).Hostname; got != netns {
		h.t.Errorf("host name %q", got)
	}
	conf["prevResult"] = result
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		_, err = h.call("CHECK", conf, netns)
		h.must(err)
		h.stop(s)
		h.start() // after SIGKILL the socket still exists, and nobody listens
		acks := h.ackCount(addr.IP)
		h.eventually(func() string {
			if h.ackCount(addr.IP) == acks {
				return "the lease was not renewed after " + s.String()
			}
			return ""
		})
	}
	_, err = h.call("CHECK", conf, netns)
	h.must(err)
	release := h.captureReleases(1, h.Lab.InPhys, "-i", h.Lab.Phys.Bridge)
	_, err = h.call("DEL", conf, netns)
	h.must(err)
	h.eventually(func() string {
		if h.lease(mac) != nil {
			return "the server still has the lease"
		}
		return ""
	})
	if got, want := release(), addr.IP.String()+".68 > "+h.Lab.Phys.Gateway.String()+".67"; !strings.Contains(got, want) {
		h.t.Errorf("RELEASE was %q, want %q", got, want)
	}
	_, err = h.call("DEL", conf, netns)
	h.must(err)
	h.assertNoRecords()
}

// TestCNIDHCPManyDels makes the same DEL 50 times at once. The lease must be released exactly once.
func TestCNIDHCPManyDels(t *testing.T) {
	testenv.Declare(t, testenv.Race)
	t.Parallel()
	h := newCNIHost(t)
	h.start()
	conf := h.conf("macvlan", "eth0", nil)
	netns := h.addNetns("web")
	_, err := h.call("ADD", conf, netns)
	h.must(err)
	var wg sync.WaitGroup
	for range 50 {
		cmd := h.pluginCommand("DEL", "dhcp", conf, netns)
		wg.Go(func() {
			if _, err := runPlugin(cmd); err != nil {
				t.Errorf("DEL: %v", err)
			}
		})
	}
	wg.Wait()
	h.eventually(func() string {
		if n := strings.Count(h.Lab.DHCP.Log(), " DHCPRELEASE("); n < 1 || n > releaseTries {
			return fmt.Sprintf("the lease was released %d times", n)
		}
		return ""
	})
	h.assertNoRecords()
}

// TestCNIDHCPAddressChanges has the server replace a pod's address. The daemon
// must change it while the link stays up.
func TestCNIDHCPAddressChanges(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t, quickRenewal...)
	h.start()
	netns := h.addNetns("web")
	result, err := h.call("ADD", h.conf("macvlan", "eth0", nil), netns)
	h.must(err)
	old := result.IPs[0].Address.String()
	// The kernel would remove this route if the link went down.
	h.runIn(netns, "ip", "addr", "add", "198.51.100.5/24", "dev", "net1")
	h.runIn(netns, "ip", "route", "add", "192.0.2.0/24", "via", "198.51.100.1")
	h.must(os.WriteFile(h.reserved, []byte(result.Interfaces[0].Mac+",10.1.192.50\n"), 0o644))
	h.must(h.Lab.DHCP.Stop())
	h.must(h.Lab.DHCP.Start(t.Context()))
	h.eventually(func() string {
		addrs := h.runIn(netns, "ip", "-br", "-4", "addr", "show", "net1")
		route := h.runIn(netns, "ip", "route", "show", "default")
		if strings.Contains(addrs, old) || !strings.Contains(addrs, " 10.1.192.50/24") || !strings.Contains(route, "metric 50") {
			return fmt.Sprintf("addresses %q, default route %q", addrs, route)
		}
		return ""
	})
	h.assertPing(netns, h.Lab.Phys.Gateway.String())
	if h.runIn(netns, "ip", "route", "show", "192.0.2.0/24") == "" {
		t.Error("the link was taken down")
	}
}

// TestCNIDHCPEndedAdd ends ADDs that get no answer: by a DEL, by killing the caller, and
// by a timeout. No record may be left.
func TestCNIDHCPEndedAdd(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t)
	h.must(h.Lab.DHCP.Stop())
	h.start()
	netns := h.addNetns("web")
	h.runIn("host", "ip", "link", "add", "link", "eth0", "name", "net1", "netns", filepath.Base(h.Lab.NetnsPath(netns)), "type", "macvlan")
	conf := h.conf("macvlan", "eth0", nil)
	began := func() {
		t.Helper()
		h.eventually(func() string {
			if !strings.Contains(h.runIn(netns, "ip", "link", "show", "net1"), ",UP") {
				return "the daemon has not set the interface up" // its last step before it asks for a lease
			}
			return ""
		})
	}

	add := h.pluginCommand("ADD", "dhcp", conf, netns)
	ended := make(chan error, 1)
	go func() {
		_, err := runPlugin(add)
		ended <- err
	}()
	began()
	_, err := runPlugin(h.pluginCommand("DEL", "dhcp", conf, netns))
	h.must(err)
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "is removing the pod's interface") {
		t.Errorf("the ADD ended with %v", err)
	}
	h.assertNoRecords()

	h.runIn(netns, "ip", "link", "set", "net1", "down")
	add = h.pluginCommand("ADD", "dhcp", conf, netns)
	h.must(add.Start())
	began()
	h.must(add.Process.Kill())
	_ = add.Wait() // it was killed
	h.eventually(func() string {
		if strings.Count(h.logText(), "method=Allocate") < 2 {
			return "the ADD goes on without its caller"
		}
		return ""
	})
	h.assertNoRecords()

	h.stop(syscall.SIGTERM)
	h.start("--timeout", "5s")
	if _, err := runPlugin(h.pluginCommand("ADD", "dhcp", conf, netns)); err == nil || !strings.Contains(err.Error(), "no lease on net1") {
		t.Errorf("the ADD ended with %v", err)
	}
	h.assertNoRecords()
}

// TestCNIDHCPSocket starts the daemon when its socket exists. If another daemon listens there, it must exit. If
// the socket is from systemd, it must use it and not remove it.
func TestCNIDHCPSocket(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t)
	h.must(os.MkdirAll(filepath.Dir(h.socket), 0o700))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: h.socket, Net: "unix"})
	h.must(err)
	defer listener.Close()
	second := h.command()
	var said bytes.Buffer
	second.Stderr = &said
	if err := second.Run(); err == nil || !strings.Contains(said.String(), "another daemon listens") {
		t.Errorf("a daemon beside another: %v, %s", err, said.Bytes())
	}

	file, err := listener.File()
	h.must(err)
	defer file.Close()
	// LISTEN_PID must be the daemon's process ID, so the shell that turns into the daemon sets it.
	daemon := h.command()
	h.daemon = exec.Command("sh", append([]string{"-c", `LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"`, "sh"}, daemon.Args...)...)
	h.daemon.Stdout, h.daemon.Stderr, h.daemon.ExtraFiles = h.log, h.log, []*os.File{file}
	h.must(h.daemon.Start())
	netns := h.addNetns("web")
	conf := h.conf("macvlan", "eth0", nil)
	_, err = h.call("ADD", conf, netns) // waits in the socket's backlog until the daemon is up
	h.must(err)
	_, err = h.call("DEL", conf, netns)
	h.must(err)
	h.stop(syscall.SIGTERM)
	if _, err := os.Stat(h.socket); err != nil {
		t.Errorf("systemd's socket: %v", err)
	}
}
