//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestTraceToAgreesWithConnections applies random policies, and tries each connection about which it has asked "trace --to".
func TestTraceToAgreesWithConnections(t *testing.T) {
	t.Parallel()
	newConnectionLab(t).play(6)
}

func TestTraceToAgreesWithManyConnections(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	newConnectionLab(t).play(40)
}

// connectionLab has workloads of many kinds, on three networks and two nodes.
type connectionLab struct {
	kubeWorld
	random *rand.Rand
	hosts  []*echoHost
	// tenant is the flag for a user who may read only the pods and policies of the namespace default.
	tenant string
	tally  map[string]int
}

func newConnectionLab(t *testing.T) *connectionLab {
	l := &connectionLab{kubeWorld: newKubeWorld(t, adoptionOptions(2)), random: rand.New(rand.NewPCG(seed.FromEnv(t), 0)), tally: map[string]int{}}
	l.setIPAM(podnet.IPAM{IPv6: podnet.IPv6Auto})
	l.changePhysAddr("add", routerPrefix6)
	l.apply(`{apiVersion: v1, kind: Namespace, metadata: {name: tenant, labels: {team: blue}}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {namespace: default, name: reader},
  rules: [{apiGroups: ["", k8s.cni.cncf.io], resources: [pods, multi-networkpolicies], verbs: [get, list]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {namespace: default, name: reader},
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}, subjects: [{kind: User, name: reader}]}`)
	kubeconfig, err := l.api.Kubeconfig("reader")
	l.must(err)
	l.tenant = "--kubeconfig=" + kubeconfig
	l.addHost("", "", l.Lab.PhysNetns(), l.Lab.Phys.Gateway, routerPrefix6.Addr())
	l.startPods()
	l.startAdoptingVM()
	return l
}

func (l *connectionLab) startPods() {
	l.putFurtherNAD("default", "alias", nil)
	twin := l.putFurtherNAD("default", "twin", map[string]any{"name": "twin", "ipam": podnet.IPAM{Type: podnet.IPAMTypeDHCP}})
	vlan := l.addSiteVLAN(20).network
	const virtualIP = "10.1.192.30"

	web := l.podWithStaticAddresses("default", "web", 0, "10.1.192.20 2001:db8:1::20", virtualIP)
	l.addAddress(web, l.startPod(web, 80, l.lan, vlan), virtualIP)
	l.startPod(l.podWithStaticAddresses("default", "standby", 1, "", virtualIP), 81, l.lan)
	l.startPod(l.podWithStaticAddresses("tenant", "db", 1, "10.1.192.21 2001:db8:1::21", ""), 81, l.lan, vlan)
	l.startPod(l.podWithStaticAddresses("default", "double", 0, "", ""), 82, l.lan, l.lan)
	l.startPod(l.podWithStaticAddresses("default", "neighbor", 1, "", ""), 80, twin)

	l.setPortSecurity("lan", "tenant", "Audit", "podSelector: {matchLabels: {app: audited}}")
	audited := l.podWithStaticAddresses("tenant", "audited", 0, "", "")
	netns := l.startPod(audited, 80, l.lan)
	l.waitForAuditedPorts(audited, 1)
	l.addAddress(audited, netns, "10.1.192.77")
	l.eventually(func() string {
		l.waitForPing(netns, "-I", "10.1.192.77", l.Lab.Phys.Gateway.String())
		if l.ask(l.sourceFlag, "pod/web", "10.1.192.77").Paths[0].Destination.Pod != audited.Name {
			return "trace doesn't know who has the address that only audit mode lets pass"
		}
		return ""
	})
}

// startPod attaches a pod to networks, and returns its network namespace. Its port "http" has the given number.
func (l *connectionLab) startPod(pod *corev1.Pod, http int32, networks ...site.Network) string {
	pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{Name: "http", ContainerPort: http}, {Name: "dns", ContainerPort: http, Protocol: corev1.ProtocolUDP}}
	var selected []string
	for i, network := range networks {
		selected = append(selected, fmt.Sprintf("%s/%s@net%d", network.Namespace, network.Name, i+1))
	}
	for key, value := range pod.Annotations {
		pod.Annotations[key] = strings.Replace(value, `"lan"`, `"default/lan"`, 1)
	}
	pod.Annotations[podnet.SelectionAnnotation] = strings.Join(selected, ",")
	l.must(l.PutPod(pod))
	netns := l.addNetns("sandbox-" + pod.Name)
	for i, network := range networks {
		for _, ip := range l.callCNI(l.nodeOf(pod), l.AttachAs("ADD", pod, network, netns, fmt.Sprint("net", i+1))).IPs {
			l.addHost("pod/"+pod.Namespace+"/"+pod.Name, pod.Name, l.Lab.NetnsPath(netns), netip.MustParseAddr(ip.Address.IP.String()))
		}
	}
	return netns
}

func (l *connectionLab) addAddress(pod *corev1.Pod, netns, addr string) {
	l.runIn(netns, "ip", "address", "add", addr+"/24", "dev", "net1")
	l.addHost("pod/"+pod.Namespace+"/"+pod.Name, pod.Name, l.Lab.NetnsPath(netns), netip.MustParseAddr(addr))
}

func (l *connectionLab) startAdoptingVM() {
	machine := l.importedMachine("default", "imported")
	machine.Labels = map[string]string{"app": "db"}
	machine.Ports = []corev1.ContainerPort{{Name: "http", ContainerPort: 82}}
	v := l.startImported(machine, 1)
	addr := l.hostPrefix(40)
	v.useAddress(addr)
	v.waitForAdopted(addr)
	v.stopSending()
	l.addHost("vm/imported", v.pod.Name, l.Lab.NetnsPath(v.guest.Netns), addr.Addr())
}

func (l *connectionLab) addHost(workload, pod, netnsPath string, addrs ...netip.Addr) {
	for _, addr := range addrs {
		l.hosts = append(l.hosts, startEchoHost(socketHost{l.world, workload, netnsPath, addr}, pod))
	}
}

// ask runs "trace --to", and checks that its exit status fits its verdict.
func (l *connectionLab) ask(user, from, to string) (result connrules.Connection) {
	l.t.Helper()
	cmd := l.Lab.Nodes[0].Command(l.t.Context(), l.plainProduct(), "trace", from, "--to", to, "-o", "json", user)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	statuses := map[connrules.Access]int{connrules.AccessAllowed: 0, connrules.AccessDenied: 2, connrules.AccessPartial: 2, connrules.AccessUnknown: 3}
	if json.Unmarshal(out, &result) != nil || cmd.ProcessState.ExitCode() != statuses[result.Verdict] {
		l.t.Fatalf("trace %s --to %s: %v\n%s%s", from, to, err, out, &stderr)
	}
	return result
}

func (l *connectionLab) play(rounds int) {
	namespaces := []string{"default", "default", "default", "tenant", "tenant"}
	for round := range rounds {
		var policies []string
		for i, namespace := range namespaces {
			policies = append(policies, l.randomPolicy(namespace, fmt.Sprintf("p%d-%d", round, i)))
			l.apply(policies[i])
			if round > 0 {
				l.deleteObject("MultiNetworkPolicy", namespace, fmt.Sprintf("p%d-%d", round-1, i))
			}
		}
		var predictions []predictedConnection
		for i := range 24 {
			predictions = append(predictions, l.predict(i%4 == 0)...)
		}
		l.eventually(func() string {
			l.nbctl("--wait=hv", "sync")
			if wrong := l.wrongPredictions(predictions); len(wrong) > 0 {
				return strings.Join(slices.Concat(wrong, policies), "\n")
			}
			return ""
		})
	}
	l.t.Log("compared connections:", l.tally)
	for _, kind := range []string{"allowed", "denied", "allowed by a rule"} {
		if l.tally[kind] == 0 {
			l.t.Errorf("no connection was %s", kind)
		}
	}
	l.assertRecomputeChangesNothing()
}

type predictedConnection struct {
	from, to *echoHost
	service  policyquery.Service
	path     connrules.ConnectionPath
}

// predict asks about a random connection, and returns those of its paths whose addresses are in use. With alsoAsTenant, it
// adds the paths about which a user with few rights gets a verdict.
func (l *connectionLab) predict(alsoAsTenant bool) []predictedConnection {
	from, to := l.randomNeighbors()
	service := policyquery.Service{Protocol: drawOne[corev1.Protocol](l.random, "TCP", "TCP", "TCP", "UDP", "UDP", "SCTP", "ICMP")}
	source := l.randomName(from, from.addr.String())
	destination := l.randomName(to, strings.TrimSuffix(netip.AddrPortFrom(to.addr, 0).String(), ":0"))
	if service.Protocol != policyquery.ICMP {
		service.Port = drawOne(l.random, echoPorts()...)
		destination += fmt.Sprintf(":%d/%s", service.Port, service.Protocol)
	}
	result := l.ask(l.sourceFlag, source, destination)
	predictions := l.usedPaths(result)
	if !slices.ContainsFunc(predictions, func(p predictedConnection) bool { return p.from == from && p.to == to }) {
		l.t.Fatalf("trace %s --to %s lacks the path from %s to %s: %s", source, destination, from.addr, to.addr, l.asJSON(result))
	}
	for _, p := range predictions {
		l.tally[string(p.path.Verdict)]++
		if p.path.Verdict == connrules.AccessAllowed && len(p.path.Source.AllowedBy)+len(p.path.Destination.AllowedBy) > 0 {
			l.tally["allowed by a rule"]++
		}
	}
	if !alsoAsTenant {
		return predictions
	}
	limited := l.ask(l.tenant, source, destination)
	if limited.Verdict == connrules.AccessAllowed && (result.Verdict != connrules.AccessAllowed || strings.Contains(from.name+to.name, "/tenant/")) {
		l.t.Errorf("trace %s --to %s tells a user with few rights: %s", source, destination, l.asJSON(limited))
	}
	l.tally["for a tenant "+string(limited.Verdict)]++
	isUnknown := func(p predictedConnection) bool { return p.path.Verdict == connrules.AccessUnknown }
	return append(predictions, slices.DeleteFunc(l.usedPaths(limited), isUnknown)...)
}

// usedPaths leaves out the paths of the standby's virtual IP, and of the lease that the imported guest ignores. An address
// that only audit mode has seen is also traced as that of an outside host, which doesn't exist here.
func (l *connectionLab) usedPaths(result connrules.Connection) (used []predictedConnection) {
	hasPod := map[netip.Addr]bool{}
	for _, path := range result.Paths {
		for _, end := range []connrules.ConnectionEnd{path.Source, path.Destination} {
			hasPod[end.Address] = hasPod[end.Address] || end.Pod != ""
		}
	}
	hostAt := func(end connrules.ConnectionEnd) int {
		return slices.IndexFunc(l.hosts, func(h *echoHost) bool { return h.addr == end.Address && (!hasPod[h.addr] || end.Pod == h.pod) })
	}
	for _, path := range result.Paths {
		from, to := hostAt(path.Source), hostAt(path.Destination)
		if from >= 0 && to >= 0 && l.hosts[from].isNeighborOf(l.hosts[to]) {
			used = append(used, predictedConnection{l.hosts[from], l.hosts[to], result.Service, path})
		}
	}
	return used
}

// wrongPredictions tries all connections at the same time.
func (l *connectionLab) wrongPredictions(predictions []predictedConnection) []string {
	wrong := make([]string, len(predictions))
	var all sync.WaitGroup
	for i, p := range predictions {
		all.Go(func() {
			got, err := p.from.try(p.to, p.service)
			if got != p.path.Verdict || err != nil {
				wrong[i] = fmt.Sprintf("%v is %s (error: %v), but trace says %+v", p.service, got, err, p.path)
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(wrong, func(text string) bool { return text == "" })
}

func (l *connectionLab) randomNeighbors() (from, to *echoHost) {
	from = drawOne(l.random, l.hosts...)
	neighbors := slices.DeleteFunc(slices.Clone(l.hosts), func(h *echoHost) bool { return !h.isNeighborOf(from) })
	return from, drawOne(l.random, neighbors...)
}

func (l *connectionLab) randomName(h *echoHost, address string) string {
	if h.name == "" {
		return address
	}
	return drawOne(l.random, h.name, h.name, address)
}

func drawOne[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// randomList returns a YAML list with up to three elements.
func (l *connectionLab) randomList(element func() string) string {
	var elements []string
	for range drawOne(l.random, 0, 1, 2, 2, 3) {
		elements = append(elements, element())
	}
	return "[" + strings.Join(elements, ", ") + "]"
}

func (l *connectionLab) randomPolicy(namespace, name string) string {
	rules := func(peers string) string {
		return l.randomList(func() string {
			return fmt.Sprintf("{%s: %s, ports: %s}", peers, l.randomList(l.randomPeer), l.randomList(l.randomPort))
		})
	}
	selector, ingress, egress := l.randomSelector(), rules("from"), rules("to")
	types := drawOne(l.random, "[]", "[Ingress]", "[Ingress]", "[Egress]", "[Egress]", "[Ingress, Egress]")
	switch l.random.IntN(20) { // Some policies are invalid.
	case 0:
		selector = "{matchExpressions: [{key: app, operator: Is}]}"
	case 1:
		types = "[ingress]"
	case 2:
		ingress = "[{}, {ports: [{port: 70000}]}]"
	}
	nads := drawOne(l.random, "lan", "default/lan", "default/alias", "default/lan, default/twin", "default/alias, default/vlan20", "default/twin, default/vlan20")
	return fmt.Sprintf("{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, metadata: {namespace: %s, name: %s, annotations: {k8s.v1.cni.cncf.io/policy-for: %q}}, "+
		"spec: {podSelector: %s, policyTypes: %s, ingress: %s, egress: %s}}", namespace, name, nads, selector, types, ingress, egress)
}

func (l *connectionLab) randomSelector() string {
	app := drawOne(l.random, "web", "standby", "db", "double", "audited")
	return drawOne(l.random, "{}", "{matchLabels: {app: "+app+"}}", "{matchExpressions: [{key: app, operator: NotIn, values: ["+app+"]}]}")
}

func (l *connectionLab) randomPeer() string {
	namespaces := drawOne(l.random, "{}", "{matchLabels: {team: blue}}", "{matchLabels: {kubernetes.io/metadata.name: default}}", "{matchExpressions: [{key: team, operator: DoesNotExist}]}")
	addr := drawOne(l.random, l.hosts...).addr
	near := netip.PrefixFrom(addr, addr.BitLen()-l.random.IntN(7)).Masked()
	return drawOne(l.random,
		fmt.Sprintf("{podSelector: %s}", l.randomSelector()),
		fmt.Sprintf("{namespaceSelector: %s}", namespaces),
		fmt.Sprintf("{podSelector: %s, namespaceSelector: %s}", l.randomSelector(), namespaces),
		fmt.Sprintf("{ipBlock: {cidr: %q}}", near),
		fmt.Sprintf("{ipBlock: {cidr: %q, except: [%q]}}", netip.PrefixFrom(addr, addr.BitLen()-8).Masked(), near))
}

func (l *connectionLab) randomPort() string {
	protocol, port := drawOne(l.random, "TCP", "TCP", "UDP", "SCTP"), drawOne(l.random, echoPorts()...)
	return drawOne(l.random, "{port: http}",
		fmt.Sprintf("{protocol: %s, port: dns}", drawOne(l.random, "UDP", "UDP", "TCP")),
		fmt.Sprintf("{protocol: %s}", protocol),
		fmt.Sprintf("{protocol: %s, port: %d}", protocol, port),
		fmt.Sprintf("{protocol: %s, port: %d, endPort: %d}", protocol, port, port+1))
}

// TestPolicyGuide follows the guide to policies.
func TestPolicyGuide(t *testing.T) {
	t.Parallel()
	const page = "docs/guides/policies.md"
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 1}})
	web := w.attachMember("default", "web", 0, map[string]string{"run": "web"})
	machine := w.machineOnLAN("db")
	machine.Labels = map[string]string{"app": "db"}
	v := w.startVM(machine, 0)
	guest := w.startGuest(v)
	w.waitForDHCPEvent(guest, v.addr, "bound", 1)
	stations := map[string]*station{"web": web.station, "db": w.openStation(guest.Netns, "eth0", v.mac, v.addr.Addr())}

	policy := w.fromPolicyGuide("kind: MultiNetworkPolicy")
	w.apply(policy)
	w.waitForTraffic("the guide's policy", stations, map[string]bool{"web>db tcp/22": true, "web>db tcp/5432": false})
	w.waitForManual(manual.Output{Page: page, Command: "kubectl ovn-dhcp trace pod/web --to vm/db:22"})
	w.waitForFailure("trace pod/web --to vm/db:5432", "no ingress rule of MultiNetworkPolicy default/db allows it")

	w.apply(strings.Replace(policy, "protocol: TCP", "protocol: tcp", 1))
	w.waitForTraffic("an invalid policy", stations, map[string]bool{"web>db tcp/22": false})
	w.waitForFailure("trace pod/web --to vm/db:22", "default/db is invalid, so none of its rules allows traffic", "must be TCP, UDP or SCTP")

	w.deleteObject("MultiNetworkPolicy", "default", "db")
	w.testIsolatedPorts(stations)
}

// testIsolatedPorts applies the guide's policy that keeps the workloads of a VLAN from reaching each other.
func (w *world) testIsolatedPorts(stations map[string]*station) {
	for name, addr := range map[string]netip.Addr{
		"gateway":  w.Lab.Phys.Gateway,
		"neighbor": w.Lab.Phys.Host(9),
		"remote":   netip.MustParseAddr("192.0.2.9"),
	} {
		host := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, addr)
		mac, err := net.ParseMAC(host.conn.LocalAddr().String())
		w.must(err)
		host.mac = mac
		stations[name] = host
	}
	traffic := func(withinVLAN bool) map[string]bool {
		return map[string]bool{
			"web>db tcp/22":         withinVLAN,
			"db>web udp/5001":       withinVLAN,
			"web>neighbor udp/5002": withinVLAN,
			"neighbor>db udp/5003":  withinVLAN,
			"web>gateway udp/5004":  true,
			"gateway>db udp/5005":   true,
			"db>remote udp/5006":    true,
			"remote>web udp/5007":   true,
		}
	}
	w.waitForTraffic("no policy", stations, traffic(true))
	w.apply(w.fromPolicyGuide("name: isolated"))
	w.waitForTraffic("isolated ports", stations, traffic(false))
}
