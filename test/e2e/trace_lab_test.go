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
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/server4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// traced is a world in which the test causes one fault after the other.
type traced struct {
	*world
	plugins    string // where the container runtime looks for plugins
	controller int
	healthy    site.Call // the ADD of pod healthy, which has succeeded
}

// newTraced starts a site with a pod that "trace" finds in order, and returns the pod's MAC address too.
func newTraced(t *testing.T, controllerArgs ...string) (*traced, net.HardwareAddr) {
	t.Helper()
	plugins := t.TempDir()
	w := &traced{plugins: plugins, world: newWorld(t, site.Options{
		NodeArgs: append([]string{"--cni-bin-dir", plugins, "--add-timeout", "25s"}, measured...), ControllerArgs: controllerArgs,
	})}
	w.must(os.WriteFile(filepath.Join(plugins, "ovn-k8s-cni-overlay"), nil, 0o755))
	w.healthy = w.asking("healthy", "lan")
	mac, _ := address(t, w.cni(0, w.healthy))
	w.inOrder()
	return w, mac
}

// TestTracePackets runs "trace" for a healthy pod, and follows its packets while a policy, port security or a wrong
// VLAN stops them.
func TestTracePackets(t *testing.T) {
	t.Parallel()
	w, mac := newTraced(t)
	w.packets(mac.String())
}

// TestTraceSlowSwitch has "trace" explain why a pod's first lease took long.
func TestTraceSlowSwitch(t *testing.T) {
	t.Parallel()
	w, _ := newTraced(t)
	w.slowSwitch()
}

// TestTrace injects faults. The command "trace" must name the place and the cause of each.
func TestTrace(t *testing.T) {
	t.Parallel()
	w, _ := newTraced(t, "--metrics-bind-address", tracedController)
	readiness := map[string]func() string{ // by the fault that ends it
		"Open vSwitch down":        readyz(t, w.Lab.Nodes[0].Command, metricsAddress),
		"northbound database down": readyz(t, exec.CommandContext, tracedController),
	}
	whole := w.t
	for _, fault := range []struct {
		name        string
		inject      func() (pod string, repair func())
		place, text string
	}{
		{"no bridge mapping", w.noMapping, "bridge mapping", "physnet"},
		{"server silent", w.silentServer, "DHCP server", "no DHCP server answers on physical network physnet, untagged"},
		{"wrong VLAN", w.wrongVLAN, "DHCP server", "wrong VLAN? No DHCP server answers on physical network physnet, VLAN 77, but one does elsewhere: 10.1.192.1 on physical network physnet, untagged"},
		{"pool exhausted", w.fullPool, "DHCP server", "pool is full"},
		{"second server", w.secondServer, "DHCP server", "2 DHCP servers with different subnets"},
		{"NAK", w.refusal, "lease", "not for you"},
		{"address claimed twice", w.claimedTwice, "address", "AddressInUse"},
		{"NAD refused", w.refusedNAD, "network", "subnets"},
		{"shim missing", w.noPlugin, placeCall, "no such file"},
		{"old OVN-Kubernetes", w.oldOVNKubernetes, placeCall, "doesn't know ipam.type dhcp"},
		{"policy blocks", w.blockingPolicy, "policies", "Egress and Ingress: only DHCP and ARP are allowed"},
		{"controller down", w.noController, "controller", "the leading controller does not answer"},
		{"northbound database down", w.noNorthbound, "northbound database", "can't reach it"},
		{"southbound database down", w.noSouthbound, "southbound database", "can't reach it"},
		{"port not bound", w.notBound, "binding", "install"},
		{"Open vSwitch down", w.noVSwitch, "Open vSwitch", "ovs-vswitchd does not answer"},
		{"node daemon down", w.noDaemon, "node daemon", "does not answer"},
		{"lease lost", w.lostLease, "DHCP server", "the lease is lost: no DHCP server answers"},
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
				w.inOrder()
			}()
			w.eventually(func() string {
				findings, out, _ := w.trace(pod)
				stop := trace.Stop(findings)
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
}

const placeCall = "CNI call"

// tracedController is where the controller of TestTrace serves its metrics. Other tests run beside it.
const tracedController = "127.0.0.1:9403"

// readyz returns a function that asks a daemon whether it is ready, and returns why it is not; "" if it is.
func readyz(t *testing.T, command func(ctx context.Context, name string, args ...string) *exec.Cmd, address string) func() string {
	return func() string {
		out, err := command(t.Context(), "busybox", "wget", "-qO-", "http://"+address+"/readyz").CombinedOutput()
		if err != nil {
			return fmt.Sprintf("%v: %s", err, out)
		}
		return ""
	}
}

// packets has "trace --packet" send packets from the healthy pod's interface. It must say what becomes of them,
// when all is well and when something stops them.
func (w *traced) packets(mac string) {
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
		{"policy blocks", func() func() { _, repair := w.blockingPolicy(); return repair }, map[string]string{
			"ARP request": leaves, "ICMP echo request": "no answer; OVN drops it, in table ls_in_acl", "DHCPINFORM": leaves,
		}},
		{"port security", func() func() {
			_, repair := w.noController() // it would restore the port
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
			var all []struct{ Packets []trace.Finding }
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
		w.inOrder()
	}
}

// inOrder waits until "trace" finds the healthy pod in order.
func (w *traced) inOrder() {
	w.t.Helper()
	w.eventually(func() string {
		if out, err := w.command("healthy").CombinedOutput(); err != nil || !strings.HasSuffix(string(out), "all in order\n") {
			return fmt.Sprintf("the healthy pod: %v:\n%s", err, out)
		}
		return ""
	})
}

// slowSwitch has the node's switch port hold back all frames while a pod asks for its first lease, as a switch does
// for its forwarding delay. "trace" must say what may be wrong, though the pod has an address in the end.
func (w *traced) slowSwitch() {
	port := func(state string) { w.phys("bridge", "link", "set", "dev", w.Lab.Nodes[0].Name, "state", state) }
	call := w.asking("slow", "lan")
	asking := func() string {
		_, rest, _ := strings.Cut(w.onDaemon("/metrics"), `ovn_dhcp_ipam_node_step_duration_seconds_count{action="do",step="await OVN"} `)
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
		w.cni(0, call)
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

func (w *traced) command(pod string, args ...string) *exec.Cmd {
	bin, err := binaries()
	w.must(err)
	return w.Lab.Nodes[0].Command(w.t.Context(), filepath.Join(bin, "ovn-dhcp-ipam"), append([]string{"trace", "pod", "default/" + pod,
		"--objects", w.Objects, "--controller-socket", w.ControllerSocket(w.controller)}, args...)...)
}

// trace runs the command for a pod, and returns what it finds.
func (w *traced) trace(pod string) (findings []trace.Finding, out string, err error) {
	data, err := w.command(pod, "-o", "json").CombinedOutput()
	var all []struct{ Findings []trace.Finding }
	if json.NewDecoder(bytes.NewReader(data)).Decode(&all) != nil || len(all) != 1 {
		return nil, string(data), err
	}
	return all[0].Findings, string(data), err
}

// asking creates a pod that selects a network, and returns its ADD.
func (w *traced) asking(name, nad string) site.Call {
	pod := w.Pod("default", name, 0, "uid-"+name)
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: nad}
	w.must(w.PutPod(pod))
	network := w.lan
	if nad != w.lan.Name {
		network = w.lanWith(map[string]any{"name": nad, "vlanID": 77})
		network.Name = nad
	}
	return w.Attach("ADD", pod, network, w.netns(name))
}

// adding creates a pod whose ADD can't succeed, and repeats the ADD until end is called.
func (w *traced) adding(name, nad string) (pod string, end func()) {
	call := w.asking(name, nad)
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
		w.cni(0, call)
		w.must(w.Delete("pod", "default", name))
	}
}

func (w *traced) noMapping() (string, func()) {
	mappings := w.vsctl(0, "get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings")
	w.vsctl(0, "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings=other:br-ex")
	pod, end := w.adding("unmapped", "lan")
	return pod, func() {
		end()
		w.vsctl(0, "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings="+mappings)
	}
}

func (w *traced) silentServer() (string, func()) {
	w.must(w.Lab.DHCP.Stop())
	pod, end := w.adding("unanswered", "lan")
	return pod, func() {
		end()
		w.must(w.Lab.DHCP.Start(w.t.Context()))
	}
}

func (w *traced) wrongVLAN() (string, func()) {
	n := w.lanWith(map[string]any{"name": "tagged", "vlanID": 77})
	n.Name = "tagged"
	w.must(w.PutNetwork(n))
	return w.adding("tagged", "tagged")
}

func (w *traced) fullPool() (string, func()) {
	w.must(w.Lab.DHCP.Stop())
	only := w.Lab.Phys.Host(50).String()
	stop := w.dnsmasq(w.Lab.InPhys, w.Lab.Phys.Bridge, only+","+only)
	first := w.asking("first", "lan")
	w.cni(0, first)
	pod, end := w.adding("second", "lan")
	return pod, func() {
		end()
		first.Command = "DEL"
		w.cni(0, first)
		stop()
		w.must(w.Lab.DHCP.Start(w.t.Context()))
	}
}

// dnsmasq runs another DHCP server until stop is called.
func (w *traced) dnsmasq(in func(ctx context.Context, name string, args ...string) *exec.Cmd, device, addresses string) (stop func()) {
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

func (w *traced) secondServer() (string, func()) {
	netns := w.netns("rogue")
	w.phys("ip", "link", "add", "rogue", "type", "veth", "peer", "name", "eth0")
	w.phys("ip", "link", "set", "rogue", "master", w.Lab.Phys.Bridge, "up")
	w.phys("ip", "link", "set", "eth0", "netns", w.Lab.NetnsPath(netns))
	w.in(netns, "ip", "addr", "add", "10.9.9.1/24", "dev", "eth0")
	w.in(netns, "ip", "link", "set", "eth0", "up")
	stop := w.dnsmasq(func(ctx context.Context, name string, args ...string) *exec.Cmd {
		return w.Lab.InNetns(ctx, netns, name, args...)
	}, "eth0", "10.9.9.50,10.9.9.60")
	return "healthy", func() {
		stop()
		w.phys("ip", "link", "del", "rogue")
	}
}

func (w *traced) phys(name string, args ...string) {
	w.t.Helper()
	if out, err := w.Lab.InPhys(w.t.Context(), name, args...).CombinedOutput(); err != nil {
		w.t.Fatalf("%s %v: %v: %s", name, args, err, out)
	}
}

// scripted replaces dnsmasq with a server that offers one address, and answers a
// REQUEST with a message of this kind.
func (w *world) scripted(offer netip.Addr, kind dhcpv4.MessageType) (stop func()) {
	w.must(w.Lab.DHCP.Stop())
	var server *server4.Server
	gateway := w.Lab.Phys.Gateway.AsSlice()
	w.must(ns.WithNetNSPath(w.Lab.PhysNetns(), func(ns.NetNS) (err error) {
		server, err = server4.NewServer(w.Lab.Phys.Bridge, &net.UDPAddr{IP: net.IPv4zero, Port: dhcpv4.ServerPort}, func(conn net.PacketConn, _ net.Addr, m *dhcpv4.DHCPv4) {
			answer := dhcpv4.MessageTypeOffer
			if m.MessageType() == dhcpv4.MessageTypeRequest {
				answer = kind
			}
			reply, err := dhcpv4.NewReplyFromRequest(m, dhcpv4.WithMessageType(answer), dhcpv4.WithServerIP(gateway),
				dhcpv4.WithOption(dhcpv4.OptServerIdentifier(gateway)), dhcpv4.WithOption(dhcpv4.OptMessage("not for you")))
			if err == nil && answer != dhcpv4.MessageTypeNak {
				reply.YourIPAddr = offer.AsSlice()
				reply.UpdateOption(dhcpv4.OptSubnetMask(net.CIDRMask(24, 32)))
				reply.UpdateOption(dhcpv4.OptRouter(gateway))
				reply.UpdateOption(dhcpv4.OptIPAddressLeaseTime(time.Hour))
			}
			if err == nil {
				_, _ = conn.WriteTo(reply.ToBytes(), &net.UDPAddr{IP: net.IPv4bcast, Port: dhcpv4.ClientPort})
			}
		})
		return err
	}))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve() // until Close
	}()
	return func() {
		w.must(server.Close())
		<-done
		w.must(w.Lab.DHCP.Start(w.t.Context()))
	}
}

func (w *traced) refusal() (string, func()) {
	stop := w.scripted(w.Lab.Phys.Host(66), dhcpv4.MessageTypeNak)
	pod, end := w.adding("refused", "lan")
	return pod, func() { end(); stop() }
}

func (w *traced) claimedTwice() (string, func()) {
	pod, err := w.GetPod("default", "healthy")
	w.must(err)
	e, _ := w.entry(pod, "default/lan")
	stop := w.scripted(e.Addrs[0].Addr(), dhcpv4.MessageTypeAck)
	name, end := w.adding("twin", "lan")
	return name, func() { end(); stop() }
}

func (w *traced) refusedNAD() (string, func()) {
	n := w.lanWith(map[string]any{"name": "broken", "subnets": "10.0.0.0/24"})
	n.Name = "broken"
	w.must(w.PutNetwork(n))
	w.asking("misled", "broken")
	return "misled", func() {}
}

func (w *traced) noPlugin() (string, func()) {
	plugin := filepath.Join(w.plugins, "ovn-k8s-cni-overlay")
	w.must(os.Remove(plugin))
	w.asking("uncalled", "lan")
	return "uncalled", func() { w.must(os.WriteFile(plugin, nil, 0o755)) }
}

func (w *traced) oldOVNKubernetes() (string, func()) {
	pod := w.Pod("default", "old", 0, "uid-old")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan", podnet.Annotation: `{"default/lan":{"ip_addresses":null,"mac_address":"0a:58:0a:00:00:01","role":"secondary"}}`}
	w.must(w.PutPod(pod))
	return "old", func() { w.must(w.Delete("pod", "default", "old")) }
}

func (w *traced) blockingPolicy() (string, func()) {
	w.apply(policy("nothing", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
	return "healthy", func() { w.unapply("MultiNetworkPolicy", "default", "nothing") }
}

func (w *traced) noController() (string, func()) {
	w.must(w.StopController(w.controller, syscall.SIGTERM))
	return "healthy", func() {
		w.must(w.StartController())
		w.controller++
	}
}

func (w *traced) noNorthbound() (string, func()) {
	w.must(w.Lab.StopNB(0))
	return "healthy", func() { w.must(w.Lab.StartNB(w.t.Context(), 0)) }
}

func (w *traced) noSouthbound() (string, func()) {
	return "healthy", w.freeze(filepath.Join(w.Lab.Dir, "central", "ovnsb_db.pid"))
}

func (w *traced) noVSwitch() (string, func()) {
	return "healthy", w.freeze(filepath.Join(w.Lab.Nodes[0].Dir, "ovs-vswitchd.pid"))
}

// freeze stops a process with SIGSTOP. thaw lets it run on.
func (w *traced) freeze(pidFile string) (thaw func()) {
	data, err := os.ReadFile(pidFile)
	w.must(err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	w.must(err)
	w.must(syscall.Kill(pid, syscall.SIGSTOP))
	return func() { w.must(syscall.Kill(pid, syscall.SIGCONT)) }
}

func (w *traced) notBound() (string, func()) {
	w.must(w.Lab.Nodes[0].StopController())
	pod, end := w.adding("unbound", "lan")
	return pod, func() {
		w.must(w.Lab.Nodes[0].StartController())
		end()
	}
}

func (w *traced) noDaemon() (string, func()) {
	w.must(w.StopNode(0, syscall.SIGTERM))
	return "healthy", func() { w.must(w.StartNode(w.t.Context(), 0)) }
}

func (w *traced) lostLease() (string, func()) {
	kea, err := w.Lab.StartKea(w.t.Context(), 6*time.Second)
	w.must(err)
	call := w.asking("lapsed", "lan")
	w.cni(0, call)
	w.must(kea.Stop())
	return "lapsed", func() {
		w.must(w.Lab.DHCP.Start(w.t.Context()))
		call.Command = "DEL"
		w.cni(0, call)
	}
}
