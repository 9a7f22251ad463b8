//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// traceWorld is a world in which the test causes one fault after the other.
type traceWorld struct {
	*world
	plugins    string // where the container runtime looks for plugins
	controller int
	healthy    site.Call // the ADD of pod healthy, which has succeeded
}

// newTraceWorld starts a site with a pod that "trace" finds in order, and returns the pod's MAC address too.
func newTraceWorld(t *testing.T, controllerArgs ...string) (*traceWorld, net.HardwareAddr) {
	t.Helper()
	plugins := t.TempDir()
	w := &traceWorld{plugins: plugins, world: newWorld(t, site.Options{
		NodeArgs: append([]string{"--cni-bin-dir", plugins, "--add-timeout", "25s"}, metricsArgs...), ControllerArgs: controllerArgs,
	})}
	w.must(os.WriteFile(filepath.Join(plugins, w.PluginType()), nil, 0o755))
	w.healthy = w.preparePodOn("healthy", "lan")
	mac, _ := resultAddresses(t, w.callCNI(0, w.healthy))
	w.waitForHealthyTrace()
	return w, mac
}

// TestTracePackets runs "trace" for a healthy pod, and follows its packets while a policy, port security or a wrong
// VLAN stops them.
func TestTracePackets(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w, mac := newTraceWorld(t)
	w.testPackets(mac.String())
}

// TestTraceSlowSwitch has "trace" explain why a pod's first lease took long.
func TestTraceSlowSwitch(t *testing.T) {
	t.Parallel()
	w, _ := newTraceWorld(t)
	w.testSlowSwitch()
}

// TestTrace injects faults. The command "trace" must name the place and the cause of each.
func TestTrace(t *testing.T) {
	t.Parallel()
	w, _ := newTraceWorld(t, "--metrics-bind-address", tracedController)
	readiness := map[string]func() string{ // by the fault that ends it
		"Open vSwitch down":        readinessProbe(t, w.Lab.Nodes[0].Command, metricsAddress),
		"northbound database down": readinessProbe(t, exec.CommandContext, tracedController),
	}
	whole := w.t
	for _, fault := range []struct {
		name        string
		inject      func() (pod string, repair func())
		place, text string
	}{
		{"no bridge mapping", w.causeNoMapping, "bridge mapping", "physnet"},
		{"server silent", w.causeSilentServer, "DHCP server", "no DHCP server answers on physical network physnet, untagged"},
		{"wrong VLAN", w.causeWrongVLAN, "DHCP server", "wrong VLAN? No DHCP server answers on physical network physnet, VLAN 77, but one does elsewhere: 10.1.192.1 on physical network physnet, untagged"},
		{"pool exhausted", w.causeFullPool, "DHCP server", "pool is full"},
		{"NAK", w.causeNAK, "lease", "not for you"},
		{"address claimed twice", w.causeDuplicateAddress, "address", "AddressInUse"},
		{"NAD refused", w.causeRejectedNAD, "network", "subnets"},
		{"shim missing", w.causeNoPlugin, placeCall, "no such file"},
		{"old OVN-Kubernetes", w.causeOldOVNKubernetes, placeCall, "doesn't know ipam.type dhcp"},
		{"policy blocks", w.causeBlockingPolicy, "policies", "Egress and Ingress: only DHCP and ARP are allowed"},
		{"controller down", w.causeNoController, "controller", "the leading controller does not answer"},
		{"northbound database down", w.causeNoNorthbound, "northbound database", "can't reach it"},
		{"southbound database down", w.causeNoSouthbound, "southbound database", "can't reach it"},
		{"no ovn-controller", w.causeUnboundPort, "node daemon", "has no working ovn-controller"},
		{"Open vSwitch down", w.causeNoVSwitch, "Open vSwitch", "ovs-vswitchd does not answer"},
		{"node daemon down", w.causeNoDaemon, "node daemon", "does not answer"},
		{"lease lost", w.causeLostLease, "DHCP server", "the lease is lost: no DHCP server answers"},
	} {
		t.Run(fault.name, func(t *testing.T) {
			defer func() { w.t = whole }()
			w.t = t
			unready := readiness[fault.name]
			if unready != nil {
				w.eventually(unready)
			}
			pod, repair := fault.inject()
			defer func() {
				repair()
				w.waitForHealthyTrace()
			}()
			w.eventually(func() string {
				findings, out, _ := w.trace(pod)
				stop := assess.Stop(findings)
				if stop == nil || stop.Place != fault.place || !strings.Contains(stop.Evidence, fault.text) {
					return fmt.Sprintf("want it to stop at %q with %q:\n%s", fault.place, fault.text, out)
				}
				t.Logf("%s: %s", stop.Place, stop.Evidence)
				return ""
			})
			if unready != nil {
				w.eventually(func() string {
					if why := unready(); !strings.Contains(why, "503 Service Unavailable") {
						return fmt.Sprintf("/readyz: %q, want status 503", why)
					}
					return ""
				})
			}
		})
	}
	w.assertPortNeedsController(w.controller, "healthy")
}

const placeCall = "CNI call"

// tracedController is where the controller of TestTrace serves its metrics. Other tests run beside it.
const tracedController = "127.0.0.1:9403"

// readinessProbe returns a function that asks a daemon whether it is ready, and returns why it is not; "" if it is.
func readinessProbe(t *testing.T, command func(ctx context.Context, name string, args ...string) *exec.Cmd, address string) func() string {
	return func() string {
		out, err := command(t.Context(), "busybox", "wget", "-qO-", "http://"+address+"/readyz").CombinedOutput()
		if err != nil {
			return fmt.Sprintf("%v: %s", err, out)
		}
		return ""
	}
}

// testPackets has "trace --packet" send packets from the healthy pod's interface. It must say what becomes of them,
// when all is well and when something stops them.
func (w *traceWorld) testPackets(mac string) {
	const leaves = "it leaves OVN through lan_ovn_localnet_port"
	gateway := w.Lab.Phys.Gateway.String()
	port := podnet.PortName("default/lan", "default", "healthy")
	for _, test := range []struct {
		name   string
		inject func() (repair func())
		want   map[string]string // evidence by packet
	}{
		{"in order", func() func() { return func() {} }, map[string]string{
			"ARP request": "answered by " + gateway + " at ", "ICMP echo request": "answered by " + gateway, "DHCPINFORM": "answered by " + gateway,
		}},
		{"policy blocks", func() func() { _, repair := w.causeBlockingPolicy(); return repair }, map[string]string{
			"ARP request": leaves, "ICMP echo request": "no answer; OVN drops it, in table ls_in_acl", "DHCPINFORM": leaves,
		}},
		{"port security", func() func() {
			_, repair := w.causeNoController() // it would restore the port
			w.nbctl("lsp-set-port-security", port, mac+" 10.1.192.9")
			return repair
		}, map[string]string{"ARP request": "OVN drops it, in table ls_in_apply_port_sec"}},
		{"wrong VLAN", func() func() {
			w.must(w.PutNetwork(w.lanWith(map[string]any{"vlanID": 77})))
			return func() { w.must(w.PutNetwork(w.lan)) }
		}, map[string]string{"ARP request": "next hop does not answer ARP: " + gateway + "; " + leaves}},
	} {
		repair := test.inject()
		w.eventually(func() string {
			command := w.command("healthy", "--packet", "-o", "json")
			command.Env = append(command.Environ(), w.Lab.Env()...)
			data, _ := command.Output() // it fails if something is wrong
			var all []struct{ Packets []assess.Row }
			if err := json.Unmarshal(data, &all); err != nil || len(all) != 1 {
				return fmt.Sprintf("%s: %v:\n%s", test.name, err, data)
			}
			found := map[string]string{}
			for _, f := range all[0].Packets {
				found[f.Place] = f.Evidence
			}
			for packet, text := range test.want {
				if !strings.Contains(found[packet], text) {
					return fmt.Sprintf("%s: want %q of the %s:\n%s", test.name, text, packet, data)
				}
			}
			return ""
		})
		repair()
		w.waitForHealthyTrace()
	}
}

// waitForHealthyTrace waits until "trace" finds the healthy pod in order.
func (w *traceWorld) waitForHealthyTrace() {
	w.t.Helper()
	w.eventually(func() string {
		if out, err := w.command("healthy").CombinedOutput(); err != nil || !strings.HasSuffix(string(out), "all in order\n") {
			return fmt.Sprintf("the healthy pod: %v:\n%s", err, out)
		}
		return ""
	})
}

// testSlowSwitch has the node's switch port hold back all frames while a pod asks for its first lease, as a switch does
// for its forwarding delay. "trace" must say what may be wrong, though the pod has an address in the end.
func (w *traceWorld) testSlowSwitch() {
	port := func(state string) { w.runOnPhys("bridge", "link", "set", "dev", w.Lab.Nodes[0].Name, "state", state) }
	call := w.preparePodOn("slow", "lan")
	asking := func() string {
		_, rest, _ := strings.Cut(w.getFromNodeDaemon("/metrics"), `ovn_dhcp_ipam_node_step_duration_seconds_count{action="do",step="await OVN"} `)
		count, _, _ := strings.Cut(rest, "\n")
		return count // rises when the daemon begins to ask the DHCP server
	}
	w.eventually(func() string {
		before, added := asking(), make(chan error, 1)
		// Disable the port. The state "learning" would not last: the kernel ends it 15 seconds after the port came up.
		port("0")
		go func() {
			_, err := w.CNI(w.t.Context(), 0, call)
			added <- err
		}()
		w.eventually(func() string {
			if asking() == before {
				return "the daemon doesn't ask the DHCP server"
			}
			return ""
		})
		time.Sleep(10 * time.Second) // this delay is the fault: it is the shortest one that trace reports
		port("3")                    // forwarding
		err := <-added
		out, _ := w.command("slow").CombinedOutput()
		call.Command = "DEL"
		w.callCNI(0, call)
		call.Command = "ADD"
		if err != nil { // on a busy machine, the delay can use up the ADD's time, and a runtime would repeat it
			return fmt.Sprintf("the ADD behind a slow switch port has failed: %v\n%s", err, out)
		}
		if !strings.Contains(string(out), "portfast") {
			w.t.Errorf("trace doesn't suspect the slow switch port:\n%s", out)
		}
		return ""
	})
	w.must(w.Delete("pod", "default", "slow"))
}

func (w *traceWorld) command(pod string, args ...string) *exec.Cmd {
	bin, err := binaries()
	w.must(err)
	return w.Lab.Nodes[0].Command(w.t.Context(), filepath.Join(bin, "ovn-dhcp-ipam"), w.traceArgsOn(0, pod, w.controller, args...)...)
}

// trace runs the command for a pod, and returns what it finds.
func (w *traceWorld) trace(pod string) (findings []assess.Row, out string, err error) {
	data, err := w.command(pod, "-o", "json").CombinedOutput()
	var all []struct{ Findings []assess.Row }
	if json.NewDecoder(bytes.NewReader(data)).Decode(&all) != nil || len(all) != 1 {
		return nil, string(data), err
	}
	return all[0].Findings, string(data), err
}

// preparePodOn creates a pod that selects a network, and returns its ADD.
func (w *traceWorld) preparePodOn(name, nad string) site.Call {
	pod := w.Pod("default", name, 0, "uid-"+name)
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: nad}
	w.must(w.PutPod(pod))
	network := w.lan
	if nad != w.lan.Name {
		network = w.lanWith(map[string]any{"name": nad, "vlanID": 77})
		network.Name = nad
	}
	return w.Attach("ADD", pod, network, w.addNetns(name))
}

// startFailingAdds creates a pod whose ADD can't succeed, and repeats the ADD until end is called.
func (w *traceWorld) startFailingAdds(name, nad string) (pod string, end func()) {
	call := w.preparePodOn(name, nad)
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = poll.Wait(ctx, func() error { // as the runtime does; the wait fails when end is called
			_, err := w.CNI(ctx, 0, call)
			return err
		})
	}()
	return name, func() {
		cancel()
		<-done
		call.Command = "DEL"
		w.callCNI(0, call)
		w.must(w.Delete("pod", "default", name))
	}
}

func (w *traceWorld) causeNoMapping() (string, func()) {
	mappings := w.vsctl(0, "get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings")
	w.vsctl(0, "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings=other:br-ex")
	pod, end := w.startFailingAdds("unmapped", "lan")
	return pod, func() {
		end()
		w.vsctl(0, "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings="+mappings)
	}
}

func (w *traceWorld) causeSilentServer() (string, func()) {
	w.must(w.Lab.DHCP.Stop())
	pod, end := w.startFailingAdds("unanswered", "lan")
	return pod, func() {
		end()
		w.must(w.Lab.DHCP.Start(w.t.Context()))
	}
}

func (w *traceWorld) causeWrongVLAN() (string, func()) {
	n := w.lanWith(map[string]any{"name": "tagged", "vlanID": 77})
	n.Name = "tagged"
	w.must(w.PutNetwork(n))
	return w.startFailingAdds("tagged", "tagged")
}

func (w *traceWorld) causeFullPool() (string, func()) {
	w.must(w.Lab.DHCP.Stop())
	only := w.Lab.Phys.Host(50).String()
	stop := w.startDnsmasq(w.Lab.InPhys, w.Lab.Phys.Bridge, only+","+only)
	first := w.preparePodOn("first", "lan")
	w.callCNI(0, first)
	pod, end := w.startFailingAdds("second", "lan")
	return pod, func() {
		end()
		first.Command = "DEL"
		w.callCNI(0, first)
		stop()
		w.must(w.Lab.DHCP.Start(w.t.Context()))
	}
}

// startDnsmasq runs another DHCP server until stop is called.
func (w *traceWorld) startDnsmasq(in func(ctx context.Context, name string, args ...string) *exec.Cmd, device, addresses string) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	cmd := in(ctx, "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--port=0", "--interface="+device, "--bind-dynamic",
		"--dhcp-range="+addresses+",255.255.255.0,1h", "--dhcp-authoritative", "--no-ping",
		"--dhcp-leasefile="+filepath.Join(w.t.TempDir(), "leases"), "--pid-file=", "--log-facility=-")
	w.must(cmd.Start())
	return func() {
		cancel()
		_ = cmd.Wait()
	}
}

func (w *traceWorld) causeSecondServer() (string, func()) {
	netns := w.addNetns("rogue")
	w.runOnPhys("ip", "link", "add", "rogue", "type", "veth", "peer", "name", "eth0")
	w.runOnPhys("ip", "link", "set", "rogue", "master", w.Lab.Phys.Bridge, "up")
	w.runOnPhys("ip", "link", "set", "eth0", "netns", w.Lab.NetnsPath(netns))
	w.runIn(netns, "ip", "addr", "add", "10.9.9.1/24", "dev", "eth0")
	w.runIn(netns, "ip", "link", "set", "eth0", "up")
	stop := w.startDnsmasq(func(ctx context.Context, name string, args ...string) *exec.Cmd {
		return w.Lab.InNetns(ctx, netns, name, args...)
	}, "eth0", "10.9.9.50,10.9.9.60")
	return "healthy", func() {
		stop()
		w.runOnPhys("ip", "link", "del", "rogue")
	}
}

func (w *traceWorld) runOnPhys(name string, args ...string) {
	w.t.Helper()
	if out, err := w.Lab.InPhys(w.t.Context(), name, args...).CombinedOutput(); err != nil {
		w.t.Fatalf("%s %v: %v: %s", name, args, err, out)
	}
}

func (w *traceWorld) causeNAK() (string, func()) {
	stop := w.startScriptedServer(w.Lab.Phys.Host(66), dhcpv4.MessageTypeNak)
	pod, end := w.startFailingAdds("refused", "lan")
	return pod, func() { end(); stop() }
}

func (w *traceWorld) causeDuplicateAddress() (string, func()) {
	pod, err := w.GetPod("default", "healthy")
	w.must(err)
	e, _ := w.entry(pod, "default/lan")
	stop := w.startScriptedServer(e.Addrs[0].Addr(), dhcpv4.MessageTypeAck)
	name, end := w.startFailingAdds("twin", "lan")
	return name, func() { end(); stop() }
}

func (w *traceWorld) causeRejectedNAD() (string, func()) {
	n := w.lanWith(map[string]any{"name": "broken", "subnets": "10.0.0.0/24"})
	n.Name = "broken"
	w.must(w.PutNetwork(n))
	w.preparePodOn("misled", "broken")
	return "misled", func() {}
}

func (w *traceWorld) causeNoPlugin() (string, func()) {
	plugin := filepath.Join(w.plugins, w.PluginType())
	w.must(os.Remove(plugin))
	w.preparePodOn("uncalled", "lan")
	return "uncalled", func() { w.must(os.WriteFile(plugin, nil, 0o755)) }
}

func (w *traceWorld) causeOldOVNKubernetes() (string, func()) {
	pod := w.Pod("default", "old", 0, "uid-old")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan", podnet.Annotation: `{"default/lan":{"ip_addresses":null,"mac_address":"0a:58:0a:00:00:01","role":"secondary"}}`}
	w.must(w.PutPod(pod))
	return "old", func() { w.must(w.Delete("pod", "default", "old")) }
}

func (w *traceWorld) causeBlockingPolicy() (string, func()) {
	w.apply(policyYAML("nothing", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
	return "healthy", func() { w.deleteObject("MultiNetworkPolicy", "default", "nothing") }
}

func (w *traceWorld) causeNoController() (string, func()) {
	w.must(w.StopController(w.controller, syscall.SIGTERM))
	return "healthy", func() {
		w.must(w.StartController())
		w.controller++
	}
}

func (w *traceWorld) causeNoNorthbound() (string, func()) {
	w.must(w.Lab.StopNB(0))
	return "healthy", func() { w.must(w.Lab.StartNB(w.t.Context(), 0)) }
}

func (w *traceWorld) causeNoSouthbound() (string, func()) {
	return "healthy", w.freeze(filepath.Join(w.Lab.Dir, "central", "ovnsb_db.pid"))
}

func (w *traceWorld) causeNoVSwitch() (string, func()) {
	return "healthy", w.freeze(filepath.Join(w.Lab.Nodes[0].Dir, "ovs-vswitchd.pid"))
}

// freeze stops a process with SIGSTOP. thaw lets it run on.
func (w *traceWorld) freeze(pidFile string) (thaw func()) {
	data, err := os.ReadFile(pidFile)
	w.must(err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	w.must(err)
	w.must(syscall.Kill(pid, syscall.SIGSTOP))
	return func() { w.must(syscall.Kill(pid, syscall.SIGCONT)) }
}

func (w *traceWorld) causeUnboundPort() (string, func()) {
	w.must(w.Lab.Nodes[0].StopController())
	pod, end := w.startFailingAdds("unbound", "lan")
	return pod, func() {
		w.must(w.Lab.Nodes[0].StartController())
		end()
	}
}

func (w *traceWorld) causeNoDaemon() (string, func()) {
	w.must(w.StopNode(0, syscall.SIGTERM))
	return "healthy", func() { w.must(w.StartNode(w.t.Context(), 0)) }
}

func (w *traceWorld) causeLostLease() (string, func()) {
	kea, err := w.Lab.StartKea(w.t.Context(), 6*time.Second)
	w.must(err)
	call := w.preparePodOn("lapsed", "lan")
	w.callCNI(0, call)
	w.must(kea.Stop())
	return "lapsed", func() {
		w.must(w.Lab.DHCP.Start(w.t.Context()))
		call.Command = "DEL"
		w.callCNI(0, call)
	}
}
