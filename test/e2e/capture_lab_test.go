//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const capturePage = "docs/operations/capture.md"

// runningCapture is the command capture in the background.
type runningCapture struct {
	w   *world
	cmd *exec.Cmd
	// log is the file with its output.
	log string
}

// captureCommand returns a capture on the first nodes of the lab.
func (w *world) captureCommand(nodes int, args ...string) *exec.Cmd {
	var sockets []string
	for node := range nodes {
		sockets = append(sockets, w.CNISocket(node))
	}
	args = append([]string{"capture", w.sourceFlag, "--node-socket", strings.Join(sockets, ",")}, args...)
	return w.Lab.Nodes[0].Command(w.t.Context(), w.binary("ovn-dhcp-ipam"), args...)
}

func (w *world) startWorkloadCapture(nodes int, args ...string) runningCapture {
	w.t.Helper()
	log, err := os.Create(filepath.Join(w.t.TempDir(), "output"))
	w.must(err)
	defer log.Close()
	c := runningCapture{w, w.captureCommand(nodes, args...), log.Name()}
	c.cmd.Stdout = log
	c.cmd.Stderr = log
	w.must(c.cmd.Start())
	c.waitFor(slices.Repeat([]string{"^capturing "}, nodes)...)
	return c
}

func (c runningCapture) text() string {
	text, err := os.ReadFile(c.log)
	c.w.must(err)
	return string(text)
}

// waitFor waits for lines that match the patterns, in this order.
func (c runningCapture) waitFor(patterns ...string) {
	c.w.t.Helper()
	lines := regexp.MustCompile("(?m)" + strings.Join(patterns, `(.*\n)+.*`))
	c.w.eventually(func() string {
		if text := c.text(); !lines.MatchString(text) {
			return fmt.Sprintf("the capture lacks %q:\n%s", patterns, text)
		}
		return ""
	})
}

// interrupt ends the capture, checks that nothing in it matches the patterns, and returns it.
func (c runningCapture) interrupt(absent ...string) string {
	c.w.t.Helper()
	c.w.must(c.cmd.Process.Signal(os.Interrupt))
	err := c.cmd.Wait()
	text := c.text()
	c.w.t.Log(text)
	if err != nil || !strings.HasSuffix(text, "captured, none missed\n") {
		c.w.t.Errorf("the capture doesn't end well: %v", err)
	}
	for _, pattern := range absent {
		if found := regexp.MustCompile(pattern).FindString(text); found != "" {
			c.w.t.Errorf("the capture has %q", found)
		}
	}
	return text
}

// throughNode returns the patterns for a request that leaves the node, and for its answer.
func throughNode(nad, request, answer string) []string {
	port := "port default/" + nad + " .*"
	return []string{"from " + port + request, "to uplink phys0 .*" + request, "from uplink phys0 .*" + answer, "to " + port + answer}
}

// TestCapture checks that a capture shows where exchanges stop, and only those of its workload.
func TestCapture(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	vlan := w.addSiteVLAN(10)
	neighbor := w.attachMember("default", "neighbor", 0, nil)
	w.runSubtest("failing ADD", func(w *world) { w.testCaptureOfFailingAdd(vlan) })
	w.runSubtest("all frames", func(w *world) { w.testCaptureOfAllFrames(neighbor) })
	w.runSubtest("trunk and migration", func(w *world) { w.testCaptureOfGuest(vlan) })
	w.runSubtest("limits", (*world).testCaptureLimits)
}

func (w *world) testCaptureOfFailingAdd(vlan siteVLAN) {
	w.runIn(vlan.netns, "nft", "table ip deaf { chain input { type filter hook input priority 0; udp dport 67 drop; }; }")
	pod := w.Pod("default", "web", 0, "uid-web")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: vlan.key()}
	call := w.prepareAdd(pod, vlan.network)
	file := filepath.Join(w.t.TempDir(), "web.pcapng")
	c := w.startWorkloadCapture(1, "pod/web", "-w", file)
	var attempts []string
	for range 2 {
		runtime := w.post(call)
		attempts = append(attempts, "port default/vlan10 has ", "from port .*DISCOVER", "to uplink phys0 .*vlan 10 DHCP DISCOVER")
		c.waitFor(attempts...)
		w.must(runtime.Close()) // The runtime gives up.
		attempts = append(attempts, "port default/vlan10 is removed")
		c.waitFor(attempts...)
	}
	failed := c.text()
	if strings.Contains(failed, "OFFER") {
		w.t.Errorf("a deaf server answers:\n%s", failed)
	}
	w.runIn(vlan.netns, "nft", "delete table ip deaf")
	w.must(w.callWithRetries(call))
	c.waitFor(slices.Concat(attempts, throughNode("vlan10", "DISCOVER", "OFFER 10.2.10"), throughNode("vlan10", "REQUEST", "ACK 10.2.10"))...)
	text := c.interrupt()

	written, err := os.ReadFile(file)
	w.must(err)
	read := w.readWithTshark(written, "frame.interface_name", "frame.packet_flags_direction", "vlan.id", "dhcp.option.dhcp", "_ws.malformed")
	node := w.Lab.Nodes[0].Name
	for _, want := range []string{" port default/vlan10,0x00000001,,1,\n", " uplink phys0,0x00000002,10,1,\n", " uplink phys0,0x00000001,10,5,\n"} {
		if !strings.Contains(read, node+want) {
			w.t.Errorf("tshark doesn't find %q:\n%s", node+want, read)
		}
	}
	if sound := strings.Count(read, ",\n"); !strings.Contains(text, fmt.Sprintf("\n%d frames captured", sound)) {
		w.t.Errorf("tshark reads %d sound frames:\n%s", sound, read)
	}
	manual.Shows(w.t, manual.Output{Page: capturePage, Command: "kubectl ovn-dhcp capture pod/web", Varies: []string{`0x\w+`}}, func() string {
		return firstLinesWith(failed, "capturing", "waiting", "vlan10 has", "has the uplink", "from port .*DHCP", "to uplink .*DHCP", "removed")
	})
}

// firstLinesWith returns the first line that matches each pattern. It leaves out retransmissions, whose number varies.
func firstLinesWith(text string, patterns ...string) (lines string) {
	for _, pattern := range patterns {
		lines += regexp.MustCompile(".*" + pattern + ".*\n").FindString(text)
	}
	return lines
}

func (w *world) readWithTshark(pcapng []byte, fields ...string) string {
	w.t.Helper()
	args := []string{"-n", "-r", "-", "-T", "fields", "-E", "separator=,"}
	for _, field := range fields {
		args = append(args, "-e", field)
	}
	tshark := exec.CommandContext(w.t.Context(), "tshark", args...)
	tshark.Stdin = bytes.NewReader(pcapng)
	out, err := tshark.Output()
	w.must(err)
	return string(out)
}

func (w *world) testCaptureOfAllFrames(neighbor *member) {
	gateway := w.Lab.Phys.Gateway
	app := w.attachMember("default", "app", 0, nil)
	plain := w.startWorkloadCapture(1, "pod/app")
	all := w.startWorkloadCapture(1, app.addr.String(), "--all-frames")
	everybody := ether.Broadcast()
	w.send(app.station, everybody, ether.ARPRequest(app.mac, netip.MustParseAddr("192.0.2.99"), gateway))
	w.send(app.station, everybody, ether.ARPRequest(neighbor.mac, app.addr, gateway))
	all.waitFor("from port .*from 192.0.2.99", "from port .* "+neighbor.mac.String())
	all.waitFor("sends from " + neighbor.mac.String())
	w.send(neighbor.station, everybody, neighbor.arpRequest(gateway))
	w.waitForPing("sandbox-default-neighbor", gateway.String())
	late := w.attachMember("default", "late", 0, nil)

	w.waitForPing("sandbox-default-app", gateway.String())
	w.send(app.station, everybody, app.arpRequest(gateway))
	all.waitFor(throughNode("lan", "EchoRequest", "EchoReply")...)
	plain.waitFor(throughNode("lan", "ARP request for "+gateway.String(), "ARP reply")...)
	// Port security stops the forged frame between the port and the uplink.
	all.interrupt("uplink .*192.0.2.99", neighbor.addr.String()+`\b`, late.mac.String())
	plain.interrupt("ICMP")
}

func (w *world) testCaptureOfGuest(vlan siteVLAN) {
	v := w.startVM(w.machineWithTrunk("db", "vlan10"), 0)
	both := w.startWorkloadCapture(2, "vm/db")
	tagged := w.startWorkloadCapture(1, "vm/db", "--network", "vlan10")
	guest := w.bootGuestOnline(v)
	w.leaseOnVLAN(guest, v, vlan)
	both.waitFor(slices.Concat(throughNode("lan", "REQUEST", "ACK"), throughNode("vlan10", "REQUEST", "ACK"))...)
	exchange := throughNode("vlan10", "DISCOVER", "OFFER")
	tagged.waitFor(exchange...)
	text := tagged.interrupt("default/lan", "ACK "+v.addr.Addr().String())
	manual.Shows(w.t, manual.Output{Page: capturePage, Command: "kubectl ovn-dhcp capture vm/db --network vlan10", Varies: []string{`0x\w+`}}, func() string {
		return firstLinesWith(text, exchange...)
	})

	migrate(guest, v, worldNode{w, 0}, worldNode{w, 1}, "target")
	both.waitFor(w.Lab.Nodes[1].Name+" +from port default/lan .*RARP", w.Lab.Nodes[1].Name+" +to uplink .*ARP")
	both.waitFor(w.Lab.Nodes[0].Name + " +port default/lan is removed")
	both.interrupt()
}

func (w *world) testCaptureLimits() {
	pings := w.Lab.Nodes[0].Command(w.t.Context(), "nsenter", "--net="+w.Lab.NetnsPath("sandbox-default-neighbor"), "ping", "-i0.2", w.Lab.Phys.Gateway.String())
	w.must(pings.Start())
	piped, err := w.captureCommand(1, "pod/neighbor", "--all-frames", "-c", "3", "-w", "-").Output()
	w.must(err)
	w.must(pings.Process.Kill())
	_ = pings.Wait() // It reports the signal.
	if read := w.readWithTshark(piped, "frame.number"); read != "1\n2\n3\n" {
		w.t.Errorf("tshark reads %q from the pipe, want three frames", read)
	}

	// This is what runs in the daemon's pod. Its input is closed, so it must not capture for an hour.
	const request = `{"namespace": "default", "pod": "neighbor", "duration": 3600000000000, "count": 1000}`
	if out := w.runReport(0, "ask", "--plugin-type", w.PluginType(), "capture", request); !strings.HasSuffix(out, `{"end":"client"}`+"\n") {
		w.t.Errorf("ask capture prints:\n%s", out)
	}

	var running []runningCapture
	for range 4 {
		running = append(running, w.startWorkloadCapture(1, "pod/neighbor"))
	}
	brief := func() ([]byte, error) {
		return w.captureCommand(1, "pod/neighbor", "--duration=100ms").CombinedOutput()
	}
	if out, err := brief(); err == nil || !strings.Contains(string(out), "already runs 4 captures") {
		w.t.Errorf("a fifth capture: %v: %s", err, out)
	}
	w.must(running[0].cmd.Process.Kill())
	w.eventually(func() string {
		if out, err := brief(); err != nil || !strings.Contains(string(out), "reached --duration 100ms") {
			return fmt.Sprintf("after a client was killed: %v: %s", err, out)
		}
		return ""
	})

	w.must(w.StopNode(0, syscall.SIGTERM))
	running[1].waitFor("the capture is incomplete", "the node daemon is stopping")
	for _, c := range running {
		if c.cmd.Wait() == nil {
			w.t.Errorf("a capture that was cut off succeeds:\n%s", c.text())
		}
	}
	w.must(w.StartNode(context.WithoutCancel(w.t.Context()), 0))
}

// TestCaptureOnLayer2 checks that a capture shows the port, and says what it leaves out.
func TestCaptureOnLayer2(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{OverlayGateways: 1}})
	call := w.prepareAdd(w.Pod("default", "web", 0, "uid-web"), w.lan)
	c := w.startWorkloadCapture(1, "pod/web", "--network", w.lan.Name)
	w.callCNI(0, call)
	c.waitFor("gateway's uplink are not captured", "from port .*DISCOVER", "to port .*ACK")
	c.interrupt("(to|from) uplink")
}
