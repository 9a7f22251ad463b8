//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// relayedWorld has a zone on each of two nodes. The first is the gateway node, and the pods under test are on the second.
type relayedWorld struct {
	kubeWorld
	kind string
	// subnets are those of the two nodes on layer3. On layer2, the first belongs to no network.
	subnets [2]netip.Prefix
	server  *lab.SiteServer
	// restarts counts those of the controller.
	restarts int
}

// serverMistakes are the ways in which a relayedWorld's server can be set up wrongly.
type serverMistakes struct {
	lacksSecondScope, lacksNetmask bool
	// identifier is Kea's server identifier.
	identifier string
	// reservedMAC gets an address of the first subnet, with which the second shares a network.
	reservedMAC string
}

func newRelayedWorld(t *testing.T, kind string, isLayer3 bool) *relayedWorld {
	options := site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1, Layer3: isLayer3}}
	requireInterconnect(t, &options)
	w := &relayedWorld{kubeWorld: newKubeWorld(t, options), kind: kind, subnets: [2]netip.Prefix{lab.NodeSubnet(0), lab.NodeSubnet(1)}}
	if !isLayer3 {
		w.subnets[1] = w.Lab.Overlay.Subnet
	}
	t.Cleanup(w.stopServer)
	return w
}

func (w *relayedWorld) stopServer() {
	if w.server == nil {
		return
	}
	if w.t.Failed() {
		w.t.Log(w.server.Log())
	}
	w.must(w.server.Stop(context.Background()))
	w.server = nil
}

func (w *relayedWorld) serve(m serverMistakes) {
	w.t.Helper()
	w.stopServer()
	config := w.dnsmasqConfig(m)
	if w.kind == lab.ServerKea {
		config = w.keaConfig(m)
	}
	var err error
	w.server, err = w.Lab.Overlay.StartConfigured(w.t.Context(), w.kind, config)
	w.must(err)
}

// host returns the n-th address of a node's subnet.
func (w *relayedWorld) host(node int, n byte) netip.Addr {
	return lab.Phys{Subnet: w.subnets[node]}.Host(n)
}

func (w *relayedWorld) dnsmasqConfig(m serverMistakes) string {
	config := "port=0\nno-ping\ninterface=eth0\ndhcp-authoritative\ndhcp-ignore-clid\n"
	for i := range w.subnets {
		if i == 0 || !m.lacksSecondScope {
			config += fmt.Sprintf("dhcp-range=set:n%d,%v,%v,255.255.255.0,8h\ndhcp-option=tag:n%[1]d,option:router,%[4]v\n", i, w.host(i, 100), w.host(i, 200), w.host(i, 1))
		}
	}
	if m.lacksNetmask {
		config = strings.ReplaceAll(config, ",255.255.255.0", "")
	}
	if m.reservedMAC != "" {
		config += fmt.Sprintf("shared-network=%v,%v\ndhcp-host=%s,%v\n", w.host(1, 1), w.subnets[0].Addr(), m.reservedMAC, w.host(0, 50))
	}
	return config
}

func (w *relayedWorld) keaConfig(m serverMistakes) string {
	type object = map[string]any
	var scopes []object
	for i, subnet := range w.subnets {
		options := []object{{"name": "routers", "data": w.host(i, 1)}}
		if m.identifier != "" {
			options = append(options, object{"name": "dhcp-server-identifier", "data": m.identifier})
		}
		scopes = append(scopes, object{"id": i + 1, "subnet": subnet, "option-data": options, "pools": []object{{"pool": fmt.Sprint(w.host(i, 100), " - ", w.host(i, 200))}}})
	}
	config := object{
		"interfaces-config": object{"interfaces": []string{"eth0"}, "dhcp-socket-type": "udp"}, "lease-database": object{"type": "memfile"},
		"authoritative": true, "match-client-id": false, "valid-lifetime": 28800, "subnet4": scopes,
	}
	switch {
	case m.lacksSecondScope:
		config["subnet4"] = scopes[:1]
	case m.lacksNetmask: // Kea needs one, so it gets a single scope for everything.
		scopes[0]["subnet"] = "10.0.0.0/8"
		config["subnet4"] = scopes[:1]
	case m.reservedMAC != "":
		scopes[0]["reservations"] = []object{{"hw-address": m.reservedMAC, "ip-address": w.host(0, 50)}}
		config["subnet4"], config["shared-networks"] = []object{}, []object{{"name": "all", "subnet4": scopes}}
	}
	text, err := json.Marshal(object{"Dhcp4": config})
	w.must(err)
	return string(text)
}

// newAdd creates a pod, and returns it with its ADD.
func (w *relayedWorld) newAdd(name string, node int) (*corev1.Pod, site.Call) {
	pod := w.podWithStaticAddresses("default", name, node, "", "")
	w.must(w.PutPod(pod))
	return pod, w.Attach("ADD", pod, w.lan, w.addNetns(fmt.Sprintf("%s-%.8s", name, pod.UID)))
}

// wantedCauses says what the commands must find about a pod that doesn't start.
type wantedCauses struct {
	// listed matches the names of the causes in status and health, and traced those in trace. "…" at the end allows further ones.
	listed, traced string
	// inList and inTrace are parts of their messages.
	inList, inTrace string
	// isOwn says that other clients get leases, so that "trace network" has no finding.
	isOwn bool
}

// mismatchOf says why the first finding about a pod or its node is not the wanted one, or returns nil.
func mismatchOf(findings []finding.Finding, pod *corev1.Pod, causes, text string) error {
	i := slices.IndexFunc(findings, func(f finding.Finding) bool {
		return f.Impact == finding.Outage && (f.Subject.Name == pod.Name || f.Subject.Kind != finding.Node && f.Subject.Node == pod.Spec.NodeName)
	})
	if i < 0 {
		return fmt.Errorf("no outage among %+v", findings)
	}
	f := findings[i]
	var names []string
	for _, cause := range f.Causes {
		names = append(names, cause.Name)
	}
	got := strings.Join(names, " ")
	first, isOpen := strings.CutSuffix(causes, "…")
	if got != causes && !(isOpen && strings.HasPrefix(got, first)) || !strings.Contains(f.Message(), text) || strings.Contains(f.Advice(), "portfast") {
		return fmt.Errorf("got %s with the causes %q, want %q and %q: %s; what to do: %s", f.Reason, got, causes, text, f.Message(), f.Advice())
	}
	return nil
}

// assessments returns the commands by name. Each returns its findings, whatever its exit status.
func (w *relayedWorld) assessments(pod *corev1.Pod) map[string]func() []finding.Finding {
	type report struct{ Assessment []finding.Finding }
	run := func(into any, args ...string) {
		out, _ := w.Lab.Nodes[1].Command(w.t.Context(), w.plainProduct(), append(args, "-o", "json")...).Output()
		if err := json.Unmarshal(out, into); err != nil {
			w.t.Fatalf("%v: %v:\n%s", args, err, out)
		}
	}
	return map[string]func() []finding.Finding{
		"status": func() []finding.Finding { return w.statusByPod(1)[pod.Name].Findings },
		"health": func() []finding.Finding {
			var health struct{ Findings []finding.Finding }
			out, _ := w.runProduct("health", "-o", "json")
			_, document, _ := strings.Cut(out, "{") // A warning precedes it, because the daemons have no pods.
			w.must(json.NewDecoder(strings.NewReader("{" + document)).Decode(&health))
			return health.Findings
		},
		"trace pod": func() []finding.Finding {
			var reports []report
			run(&reports, w.traceArgsOn(1, pod.Name, w.restarts, w.nodeSockets(1))...)
			return reports[0].Assessment
		},
		"trace network": func() []finding.Finding {
			var r report
			run(&r, "trace", "network", "default/lan", w.sourceFlag, "--controller-socket", w.ControllerSocketFor(w.restarts, 0), w.nodeSockets(0))
			return r.Assessment
		},
	}
}

// assertCauses waits until each command names the wanted causes.
func (w *relayedWorld) assertCauses(pod *corev1.Pod, want wantedCauses) {
	w.t.Helper()
	commands := w.assessments(pod)
	for _, name := range []string{"status", "health", "trace pod", "trace network"} {
		causes, text := want.listed, want.inList
		if strings.HasPrefix(name, "trace") {
			causes, text = want.traced, want.inTrace
		} else if dropsEvents() {
			continue
		}
		if name == "trace network" && want.isOwn {
			continue
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
		err := poll.Wait(ctx, func() error { return mismatchOf(commands[name](), pod, causes, text) })
		cancel()
		if err != nil {
			w.t.Errorf("pod %s: %s: %v", pod.Name, name, err)
		}
	}
}

// assertNoFault waits until no command finds an outage or a risk on the network.
func (w *relayedWorld) assertNoFault(pod *corev1.Pod) {
	w.t.Helper()
	for name, command := range w.assessments(pod) {
		w.eventually(func() string {
			for _, f := range command() {
				if f.Subject.Network != "" && f.Subject.Kind != finding.Node && (f.Impact != finding.Advice || finding.RowOf(f.Reason).Place == finding.PlaceServer) {
					return fmt.Sprintf("%s finds %+v", name, f)
				}
			}
			return ""
		})
	}
}

// TestCausesBehindRelay has pods wait for a DHCP server behind OVN's relay, for one reason after the other. Each starts after the repair.
func TestCausesBehindRelay(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.MoreCases)
	t.Parallel()
	type test = func(*relayedWorld)
	silence := []test{(*relayedWorld).testMissingScope, (*relayedWorld).testStoppedServer, (*relayedWorld).testPowerCut}
	offers := []test{(*relayedWorld).testRejectedOffer, (*relayedWorld).testIdentifier, (*relayedWorld).testSharedNetwork}
	onLayer2 := []test{(*relayedWorld).testRejectedOffer, (*relayedWorld).testIdentifier, (*relayedWorld).testOtherSource}
	for _, c := range []struct {
		name, kind       string
		isLayer3, isRare bool
		tests            []test
	}{
		{"silence", lab.ServerDnsmasq, true, false, silence},
		{"silence", lab.ServerKea, true, true, silence},
		{"offers", lab.ServerKea, true, false, offers},
		{"offers", lab.ServerDnsmasq, true, true, offers},
		{"layer2", lab.ServerDnsmasq, false, true, onLayer2},
	} {
		if c.isRare && !testenv.AllCases(t) {
			continue
		}
		t.Run(c.name+" "+c.kind, func(t *testing.T) {
			t.Parallel()
			w := newRelayedWorld(t, c.kind, c.isLayer3)
			for _, test := range c.tests {
				test(w)
			}
		})
	}
}

// testMissingScope has a server that serves only the gateway node. Only trace can see that it is running.
func (w *relayedWorld) testMissingScope() {
	w.serve(serverMistakes{lacksSecondScope: true})
	_, call := w.newAdd("served", 0)
	w.callCNI(0, call)
	pod, call := w.newAdd("unscoped", 1)
	waitForSuccess := w.keepAdding(1, call)
	text := "has no scope for the node's subnet, " + w.subnets[1].String()
	w.assertCauses(pod, wantedCauses{listed: "…", inList: text, traced: "wrong-scope…", inTrace: text})
	w.serve(serverMistakes{})
	waitForSuccess()
	w.assertNoFault(pod)
}

// testStoppedServer needs a pod with a lease on the second node.
func (w *relayedWorld) testStoppedServer() {
	w.stopServer()
	pod, call := w.newAdd("late", 1)
	waitForSuccess := w.keepAdding(1, call)
	w.assertCauses(pod, wantedCauses{listed: "server-down…", traced: "server-down no-address dropped-reply"})
	w.serve(serverMistakes{})
	waitForSuccess()
}

// testPowerCut restarts the daemons and a pod's sandbox before the server. The pod's client first asks for its old lease.
func (w *relayedWorld) testPowerCut() {
	pod, call := w.newAdd("survivor", 1)
	w.callCNI(1, call)
	w.stopServer()
	w.must(w.StopController(w.restarts, syscall.SIGKILL))
	for node := range w.Lab.Nodes {
		w.must(w.StopNode(node, syscall.SIGKILL))
	}
	for _, name := range []string{"unscoped", "late", "survivor"} {
		old, err := w.api.Client.CoreV1().Pods("default").Get(w.t.Context(), name, metav1.GetOptions{})
		w.must(err)
		w.must(w.Lab.DelNetns(fmt.Sprintf("%s-%.8s", name, old.UID)))
		if name != pod.Name {
			w.must(w.Delete("pod", "default", name))
		}
	}
	for node := range w.Lab.Nodes {
		w.must(w.StartNode(w.t.Context(), node))
	}
	w.must(w.StartController())
	w.restarts++
	waitForSuccess := w.keepAdding(1, w.Attach("ADD", pod, w.lan, w.addNetns("next")))
	w.assertCauses(pod, wantedCauses{listed: "server-down tunnel no-address dropped-reply", traced: "server-down no-address dropped-reply"})
	w.serve(serverMistakes{})
	waitForSuccess()
	w.assertNoFault(pod)
}

// testRejectedOffer has a server whose netmask covers all subnets, so that OVN relays its offers.
func (w *relayedWorld) testRejectedOffer() {
	w.serve(serverMistakes{lacksNetmask: true})
	pod, call := w.newAdd("wide", 1)
	w.assertCallFails(1, call, types.ErrInternal, "255.255.255.0")
	w.assertCauses(pod, wantedCauses{listed: "wrong-netmask", inList: "/8", traced: "wrong-netmask", inTrace: "/8"})
	if !dropsEvents() {
		w.waitForEventIn(pod.Name, podevent.DHCPScopeMismatch, "dnsmasq needs it in dhcp-range", func() eventList { return w.podEvents(pod) })
	}
	w.serve(serverMistakes{})
	w.callCNI(1, call)
	w.assertNoFault(pod)
}

// onServer runs a script on the server's machine.
func (w *relayedWorld) onServer(script string) {
	w.t.Helper()
	w.must(runCommand(w.Lab.Overlay.InServer(w.t.Context(), "sh", "-ec", script)))
}

// useOtherAddress gives the server's machine a new first address, which dnsmasq takes as its identifier. It replies from source.
func (w *relayedWorld) useOtherAddress(source string) (undo func()) {
	const script = `ip address flush dev eth0; for a in %s; do ip address add $a/24 dev eth0; done; ip route replace default via 10.2.0.1 src %s`
	w.onServer(fmt.Sprintf(script, "10.2.0.3 10.2.0.2", source))
	return func() { w.onServer(fmt.Sprintf(script, "10.2.0.2", "10.2.0.2")) }
}

// testIdentifier has a server that replies from the right address with another identifier, as one in a container does.
func (w *relayedWorld) testIdentifier() {
	w.stopServer()
	undo := w.useOtherAddress("10.2.0.2")
	w.serve(serverMistakes{identifier: "10.2.0.3"})
	pod, call := w.newAdd("contained", 1)
	waitForSuccess := w.keepAdding(1, call)
	w.assertCauses(pod, wantedCauses{listed: "…", inList: "server identifier isn't 10.2.0.2", traced: "dropped-reply", inTrace: "server identifier 10.2.0.3"})
	w.stopServer()
	undo()
	w.serve(serverMistakes{})
	waitForSuccess()
}

// testOtherSource has a server with two addresses, which replies from the other one.
func (w *relayedWorld) testOtherSource() {
	w.stopServer()
	undo := w.useOtherAddress("10.2.0.3")
	w.serve(serverMistakes{})
	pod, call := w.newAdd("multihomed", 1)
	waitForSuccess := w.keepAdding(1, call)
	w.assertCauses(pod, wantedCauses{listed: "…", inList: "source address", traced: "dropped-reply", inTrace: "from 10.2.0.3"})
	w.stopServer()
	undo()
	w.serve(serverMistakes{})
	waitForSuccess()
}

// testSharedNetwork moves a pod whose reservation is in the first node's subnet to the second node.
func (w *relayedWorld) testSharedNetwork() {
	pod, call := w.newAdd("mover", 0)
	mac, _ := resultAddresses(w.t, w.callCNI(0, call))
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", pod.Name))
	w.waitForRow("Logical_Switch_Port", "name", podnet.PortName("default/lan", "default", pod.Name), false)
	w.serve(serverMistakes{reservedMAC: mac.String()})
	pod, call = w.newAdd("mover", 1)
	waitForSuccess := w.keepAdding(1, call)
	w.assertCauses(pod, wantedCauses{listed: "…", inList: "a shared network or a reservation", traced: "dropped-reply", inTrace: w.host(0, 50).String(), isOwn: true})
	w.serve(serverMistakes{})
	waitForSuccess()
}

// TestLateServerBehindSiteRelay replaces a pod's sandbox on a localnet network while the gateway and the server behind its relay are down.
// The node can't release the old lease, so the client begins with a REQUEST for that, which is no sign of an offer.
func TestLateServerBehindSiteRelay(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{NodeArgs: []string{"--add-timeout", "20s", "--install-timeout", "15s"}})
	relay, err := w.Lab.StartRelay(t.Context())
	w.must(err)
	server, err := relay.StartDnsmasq(t.Context())
	w.must(err)
	pod, netns := w.newPod("web", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
	w.must(server.Stop())
	setGatewayARP := func(state string) {
		w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "link", "set", w.Lab.Phys.Bridge, "arp", state)))
	}
	setGatewayARP("off")
	w.callCNI(0, w.Attach("DEL", pod, w.lan, netns))
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))

	call := w.Attach("ADD", pod, w.lan, w.addNetns("next"))
	w.assertCallFails(0, call, types.ErrTryAgainLater, "no DHCP server answers on physical network physnet")
	setGatewayARP("on")
	w.must(server.Start(t.Context()))
	w.callCNI(0, call)
}
