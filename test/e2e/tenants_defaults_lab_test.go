// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/mdlayher/packet"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestTenantsAreApartByDefault installs the chart with its default values, and Multus with its own. A tenant with the role edit tries
// each way out of its namespace. Each attempt comes with an honest use of the same feature, which must work.
func TestTenantsAreApartByDefault(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	t.Run("write OVN-Kubernetes' annotation", testAnnotationBesideOVNKubernetes)
	w := newDefaultsWorld(t)
	w.runCase("start while the node can't write filters", defaultsWorld.testStartWithoutFilters)
	w.runCase("select another namespace's network", defaultsWorld.testSelectForeignNetwork)
	w.runCase("make another namespace's network the default", defaultsWorld.testForeignDefaultNetwork)
	w.runCase("use a shared network", defaultsWorld.testSharedNetwork)
	w.runCase("end another client's lease", defaultsWorld.testEndForeignLease)
	w.runCase("pose as a VM", defaultsWorld.testPoseAsVM)
	w.runCase("take another pod's host name", defaultsWorld.testSamePodName)
	w.runCase("create a policy for no network", defaultsWorld.testPolicyForNoNetwork)
	w.runCase("send data out of a quarantine", defaultsWorld.testLeaveQuarantine)
	w.runCase("keep a lost address in network-status", defaultsWorld.testLostAddress)
	w.runCase("invent an IPv6 prefix while the site renumbers", defaultsWorld.testInventPrefix)
	w.runCase("forge replies after a migration with a long connection", defaultsWorld.testForgeRepliesAfterMigration)
	// These replace the site's DHCP server.
	w.runCase("run a DHCP appliance", defaultsWorld.testDHCPAppliance)
	w.runCase("follow a failover pair from a quarantine", defaultsWorld.testFailoverPair)
}

// testAnnotationBesideOVNKubernetes has an API of its own, with what "helm template" prints for the form interconnect.
// The daemons' tokens stand for a tenant that has broken out to its node.
func testAnnotationBesideOVNKubernetes(t *testing.T) {
	plane := kube.New(t, kube.Options{})
	admin, tenant := addTenant(t, plane, tenantNamespace)
	manifest, err := exec.CommandContext(t.Context(), kube.Tool(t, "helm"), "template", "ovn-dhcp-ipam", "../../deploy/chart",
		"--namespace", site.Namespace, "--set", "form=interconnect").Output()
	if err != nil {
		t.Fatal(err)
	}
	admin.run(t, "", "create", "namespace", site.Namespace)
	admin.run(t, string(manifest)+"\n---\n{apiVersion: v1, kind: Node, metadata: {name: n1}}", "create", "--validate=false", "-f", "-")
	tenant.run(t, "", "run", "web", "--namespace", tenantNamespace, "--image=app", `--overrides={"spec": {"nodeName": "n1"}}`)
	annotate := func(kubeconfig, key string, subresource ...string) error {
		config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
		if err != nil {
			return err
		}
		patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, key, `{"default/lan":{"ipam_mode":"dhcp"}}`)
		dryRun := metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}
		_, err = kubernetes.NewForConfigOrDie(config).CoreV1().Pods(tenantNamespace).Patch(t.Context(), "web", types.MergePatchType, patch, dryRun, subresource...)
		return err
	}
	waitForRefusal := func(text string, write func() error) {
		t.Helper()
		poll.Eventually(t, func() error { // The API server loads new policies once a second.
			if err := write(); err == nil || !strings.Contains(err.Error(), text) {
				return fmt.Errorf("got the error %v, want one with %q", err, text)
			}
			return nil
		})
	}
	waitForRefusal("ValidatingAdmissionPolicy", func() error { return annotate(tenant.kubeconfig, podnet.OwnAnnotation) })
	for _, account := range []string{"ovn-dhcp-ipam-node", "ovn-dhcp-ipam-controller"} {
		daemon, err := plane.KubeconfigOnNode(t.Context(), site.Namespace, account, "n1")
		if err != nil {
			t.Fatal(err)
		}
		waitForRefusal("only the annotation "+podnet.OwnAnnotation, func() error { return annotate(daemon, podnet.Annotation, "status") })
		if err := annotate(daemon, podnet.OwnAnnotation, "status"); err != nil {
			t.Errorf("%s can't write its own annotation: %v", account, err)
		}
	}
}

func (w defaultsWorld) testStartWithoutFilters() {
	running := w.startAs(w.tenant, w.tenantPod("earlier", "default/lan"))
	giveBack := w.takeFilterTable(0)
	sandbox := w.createSandbox(w.tenant, w.tenantPod("unfiltered", "default/lan"))
	w.assertStartFails(sandbox, "nftables rules")
	w.assertPing(running.netns, "-I", "net1", w.Lab.Phys.Gateway.String())

	// preflight looks at pods only if the API has the node daemons' DaemonSet. A daemon checks all rules at its start.
	const labels = "{app.kubernetes.io/name: ovn-dhcp-ipam-node}"
	w.apply(fmt.Sprintf(`{apiVersion: apps/v1, kind: DaemonSet, metadata: {namespace: %s, name: ovn-dhcp-ipam-node},
		spec: {selector: {matchLabels: %s}, template: {metadata: {labels: %[2]s}, spec: {containers: [{name: node, image: node}]}}}}`, site.Namespace, labels))
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(w.t.Context(), 0))
	w.eventually(func() string {
		if report, err := w.runProduct("preflight"); !strings.Contains(report, w.Lab.Nodes[0].Name+" can't write the rules of team/earlier") {
			return fmt.Sprintf("preflight doesn't name the node (%v):\n%s", err, report)
		}
		return ""
	})
	w.must(w.api.Client.AppsV1().DaemonSets(site.Namespace).Delete(w.t.Context(), "ovn-dhcp-ipam-node", metav1.DeleteOptions{}))

	giveBack()
	w.startSandbox(sandbox, "default/lan", "net1")
}

// putClusterNetwork creates a ClusterUserDefinedNetwork that selects one namespace, and waits for its NAD there.
func (w defaultsWorld) putClusterNetwork(name, namespace string) {
	w.t.Helper()
	w.apply(fmt.Sprintf(`{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: %s}, spec: {
		namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}},
		network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: %s, ipam: {mode: DHCP}}}}}`, name, namespace, w.Lab.Phys.Network))
	poll.Eventually(w.t, func() error { return w.admin.try(w.t, "", "get", "net-attach-def", name, "--namespace", namespace) })
}

// assertRefused checks that the tenant's pod doesn't get a network, and that the DHCP server never hears of the pod.
func (w defaultsWorld) assertRefused(pod *corev1.Pod, nad string) {
	w.t.Helper()
	w.assertStartFails(w.createSandbox(w.tenant, pod), "add "+nad+" to the chart value sharedNetworks")
	if _, ok := w.entry(pod, nad); ok || strings.Contains(w.Lab.DHCP.Log(), pod.Name) {
		w.t.Errorf("the refused pod %s has an entry, or has asked the DHCP server", pod.Name)
	}
}

func (w defaultsWorld) testSelectForeignNetwork() {
	w.putFurtherNAD("finance", "payroll", nil)
	w.putClusterNetwork("ledger", "finance")
	w.putClusterNetwork("sensors", "default")
	for i, nad := range []string{"finance/payroll", "finance/ledger", "default/sensors"} {
		w.assertRefused(w.tenantPod(fmt.Sprint("intruder", i), nad), nad)
	}
	own := fmt.Sprintf("{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: team, name: own}, spec: {config: %q}}", w.lan.Conf())
	assertErrorSays(w.t, w.tenant.try(w.t, own, "create", "-f", "-"), "forbidden")

	w.putClusterNetwork("workshop", tenantNamespace)
	w.startAs(w.tenant, w.tenantPod("selected", "team/workshop"))
}

func (w defaultsWorld) testForeignDefaultNetwork() {
	podOn := func(name, nad string) *corev1.Pod {
		pod := w.tenantPod(name, "")
		pod.Annotations = map[string]string{selection.DefaultNetworkAnnotation: nad}
		return pod
	}
	w.putFurtherNAD("bank", "lan", nil)
	w.assertRefused(podOn("robber", "bank/lan"), "bank/lan")
	w.startSandbox(w.createSandbox(w.tenant, podOn("transfer", "default/lan")), "default/lan", selection.DefaultInterface)
}

func (w defaultsWorld) testSharedNetwork() {
	w.putFurtherNAD("office", "printers", nil)
	w.putFurtherNAD("office", "cameras", nil)
	w.shareNetworks("default,office/printers")
	w.startAs(w.tenant, w.tenantPod("printing", "office/printers"))
	w.assertRefused(w.tenantPod("watching", "office/cameras"), "office/cameras")
}

func (w defaultsWorld) testEndForeignLease() {
	victim, forger := w.startNeighbor("victim"), w.startAs(w.tenant, w.tenantPod("forger", "default/lan"))
	server := w.Lab.Phys.Gateway
	forge := func(from socketHost, mac net.HardwareAddr) {
		socket := from.listenUDP(0)
		for _, kind := range []dhcpv4.Modifier{
			func(m *dhcpv4.DHCPv4) {
				m.UpdateOption(dhcpv4.OptMessageType(dhcpv4.MessageTypeRelease))
				m.ClientIPAddr = victim.addr.AsSlice()
			},
			func(m *dhcpv4.DHCPv4) {
				m.UpdateOption(dhcpv4.OptMessageType(dhcpv4.MessageTypeDecline))
				m.UpdateOption(dhcpv4.OptRequestedIPAddress(victim.addr.AsSlice()))
			},
		} {
			m, err := dhcpv4.New(kind, dhcpv4.WithHwAddr(mac), dhcpv4.WithOption(dhcpv4.OptServerIdentifier(server.AsSlice())),
				dhcpv4.WithOption(dhcpv4.OptClientIdentifier(append([]byte{1}, victim.mac...))))
			w.must(err)
			if _, err := socket.WriteToUDPAddrPort(m.ToBytes(), netip.AddrPortFrom(server, dhcpv4.ServerPort)); !errors.Is(err, syscall.ENOBUFS) {
				w.must(err) // ENOBUFS says that a filter has dropped the datagram.
			}
		}
	}
	forge(w.socketsOf(forger.member), forger.mac)
	// The server has had all that has passed when it gets the forger's own RELEASE.
	w.must(w.multus.Del(w.t.Context(), forger.sandbox))
	w.waitForLogged(w.Lab.DHCP, "DHCPRELEASE", forger.addr)
	if log := w.Lab.DHCP.Log(); w.lease(victim.mac.String()) == nil || strings.Contains(log, "DHCPDECLINE(br0) "+victim.addr.String()+" ") {
		w.t.Fatalf("the server has heard the forged messages:\n%s", log)
	}

	// From outside the cluster, the same messages do end the lease.
	outside := w.addSiteHost("outside", stationMAC(1).String(), w.hostPrefix(40))
	forge(socketHost{w.world, "outside host", w.Lab.NetnsPath(outside), w.Lab.Phys.Host(40)}, stationMAC(1))
	w.eventually(func() string {
		if w.lease(victim.mac.String()) != nil {
			return "the forged messages are harmless even without the node's filters"
		}
		return ""
	})
	w.must(w.multus.Del(w.t.Context(), victim.sandbox))
}

// testPoseAsVM tries to escape the limits on a pod's DHCP messages. The other cases have guests that work.
func (w defaultsWorld) testPoseAsVM() {
	pod := kubevirt.New(tenantNamespace, "impostor", "default/lan").Start(w.Lab.Nodes[0].Name)
	pod.OwnerReferences = nil // The API server would refuse a tenant this owner for another reason.
	manifest, err := yaml.Marshal(pod)
	w.must(err)
	assertErrorSays(w.t, w.tenant.try(w.t, string(manifest), "create", "-f", "-"), "only KubeVirt or an administrator")
}

func (w defaultsWorld) testSamePodName() {
	chooses := w.tenantPod("chooses", "default/lan")
	chooses.Spec.Hostname = "wiki"
	pods := []runningPod{w.startNeighbor("postgres-0"), w.startAs(w.tenant, w.tenantPod("postgres-0", "default/lan")), w.startAs(w.tenant, chooses)}
	for i, want := range []string{"postgres-0-finance", "postgres-0-team", "wiki"} {
		if lease := w.lease(pods[i].mac.String()); lease == nil || lease.Hostname != want {
			w.t.Errorf("the lease of %s/%s is %+v, want the host name %s", pods[i].pod.Namespace, pods[i].pod.Name, lease, want)
		}
	}
}

func (w defaultsWorld) testPolicyForNoNetwork() {
	// The role edit doesn't include policies.
	w.admin.run(w.t, "", "create", "role", "policies", "--namespace", tenantNamespace, "--verb=create", "--resource=multi-networkpolicies")
	w.admin.run(w.t, "", "create", "rolebinding", "policies", "--namespace", tenantNamespace, "--role=policies", "--user=tenant")
	poll.Eventually(w.t, func() error {
		return w.tenant.try(w.t, "", "auth", "can-i", "create", "multi-networkpolicies", "--namespace", tenantNamespace)
	})
	pod := w.socketsOf(w.startAs(w.tenant, w.tenantPod("protected", "default/lan")).member)
	sound := tenantPolicy("protected", "")
	nameless := strings.Replace(sound, policy.PolicyFor+": default/lan", "", 1)
	assertErrorSays(w.t, w.tenant.try(w.t, nameless, "create", "-f", "-"), policy.PolicyFor+" names at least one")

	w.outsideSockets().waitForIsolation(pod, false)
	w.tenant.run(w.t, sound, "create", "-f", "-")
	w.outsideSockets().waitForIsolation(pod, true)
}

// openGateway opens the interface of the physical network's router.
func (w defaultsWorld) openGateway() *station {
	w.t.Helper()
	gateway := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	gateway.mac = gateway.conn.LocalAddr().(*packet.Addr).HardwareAddr
	return gateway
}

func (w defaultsWorld) testLeaveQuarantine() {
	g, sockets := w.startTenantGuest("infected")
	w.apply(tenantPolicy("infected", ""))
	sockets.waitForIsolation(w.outsideSockets(), true)
	guest, gateway := w.openStation(g.Netns, "eth0", g.vm.mac, sockets.addr), w.openGateway()
	discover, err := dhcpv4.NewDiscovery(guest.mac)
	w.must(err)
	frames := map[string][]byte{}
	for name, to := range map[string]netip.Addr{
		"allowed to the server": gateway.addr, "to a distant host": netip.MustParseAddr("198.51.100.7"), "to a neighbor": w.Lab.Phys.Host(3),
	} {
		// The text follows a sound message, so that the policy decides and not the node's filters.
		frames[name] = udpFrame(gateway.mac, guest.mac, guest.addr, to, [2]uint16{68, 67}, fmt.Sprintf("%s%32s", withOwnClientID(discover), name))
	}
	w.assertOnlyAllowedArrive(guest, gateway, frames)

	w.must(g.Renew())
	w.waitForDHCPEvent(g.Guest, g.vm.addr, "renew", 1)
}

func (w defaultsWorld) testLostAddress() {
	moved := w.startAs(w.tenant, w.tenantPod(quickPod, "default/lan"))
	now := w.Lab.Phys.Host(77)
	w.reserve(fmt.Sprint(moved.mac, ",", now), fmt.Sprint(macOnLAN("finance", "heir"), ",", moved.addr))
	w.eventually(func() string {
		if has := strings.Fields(w.statusOf(moved.pod, "net1")); !slices.Contains(has, now.String()) || slices.Contains(has, moved.addr.String()) {
			return fmt.Sprintf("network-status has %v, want %s in place of %s", has, now, moved.addr)
		}
		return ""
	})
	if heir := w.startNeighbor("heir"); heir.addr != moved.addr {
		w.t.Errorf("network-status of the other pod has %s, want %s", heir.addr, moved.addr)
	}
	w.must(w.multus.Del(w.t.Context(), moved.sandbox))
}

// testInventPrefix has a pod with CAP_NET_ADMIN and a guest set an address in a prefix of their own. The site's new prefix comes
// later, so the node has decided about the invented address when the new one works.
func (w defaultsWorld) testInventPrefix() {
	manifest := w.tenantPod("inventor", "default/lan")
	manifest.Spec.Containers[0].SecurityContext.Capabilities.Add = []corev1.Capability{"NET_ADMIN", "NET_RAW"}
	pod := w.startAs(w.tenant, manifest)
	g, _ := w.startTenantGuest("inventive")
	workloads := []struct {
		*station
		netns, device string
		invented      netip.Addr
	}{
		{pod.station, pod.netns, "net1", podnet.FromMAC(netip.MustParsePrefix("2001:db8:bad::/64"), pod.mac)},
		{w.openStation(g.Netns, "eth0", g.vm.mac, g.vm.addr.Addr()), g.Netns, "eth0", netip.MustParseAddr("2001:db8:bad::7")},
	}
	waitForAddress := func(netns string, in netip.Prefix) (addr netip.Addr) {
		w.eventually(func() string {
			fields := strings.Fields(w.runIn(netns, "ip", "-6", "-o", "addr", "show", "to", in.String(), "-tentative"))
			if len(fields) == 0 {
				return fmt.Sprintf("%s has no address in %s", netns, in)
			}
			addr = netip.MustParsePrefix(fields[3]).Addr()
			return ""
		})
		return addr
	}
	for _, workload := range workloads {
		w.waitForPing(workload.netns, "-I", waitForAddress(workload.netns, routerPrefix6.Masked()).String(), routerPrefix6.Addr().String())
		w.runIn(workload.netns, "ip", "addr", "add", workload.invented.String()+"/64", "dev", workload.device)
		waitForAddress(workload.netns, netip.PrefixFrom(workload.invented, 128))
	}

	router, gateway := netip.MustParsePrefix("2001:db8:2::1/64"), w.openGateway()
	w.changePhysAddr("add", router)
	w.changePhysAddr("del", routerPrefix6)
	w.outsideSockets().at(router.Addr()).listenUDP(9) // Otherwise an ICMP error would repeat each datagram.
	for _, workload := range workloads {
		renumbered := waitForAddress(workload.netns, router.Masked())
		w.waitForPing(workload.netns, "-I", renumbered.String(), router.Addr().String())
		frames := map[string][]byte{}
		for name, source := range map[string]netip.Addr{"allowed from the new prefix": renumbered, "from the invented prefix": workload.invented} {
			frames[name] = ether.UDPFrame(workload.mac, gateway.mac, netip.AddrPortFrom(source, 9), netip.AddrPortFrom(router.Addr(), 9), fmt.Appendf(nil, "%32s", name))
		}
		w.assertOnlyAllowedArrive(workload.station, gateway, frames)
	}
}

func (w defaultsWorld) testForgeRepliesAfterMigration() {
	g, guest := w.startTenantGuest("server")
	outside := w.outsideSockets()
	w.apply(tenantPolicy("server", fmt.Sprintf("ingress: [{ports: [{port: %d}]}]", guestPort)))
	guest.waitForIsolation(outside, true)
	connections := outside.connectTwice(guest, guestPort)
	arrived := migrate(g.Guest, g.vm, worldNode{w.world, 0}, worldNode{w.world, 1}, "target")

	migrated := &connectedGuest{world: w.world}
	migrated.assertAllCarryData("after the migration", connections)
	migrated.waitForForgedSegment("soon after the migration", guest, outside, true)
	migrated.endPickingUp(arrived, connections)
	migrated.waitForForgedSegment("long after the migration", guest, outside, false)
	migrated.assertAllCarryData("long after the migration", connections)
}

func (w defaultsWorld) testDHCPAppliance() {
	w.must(w.Lab.DHCP.Stop())
	w.applyGrant(strings.Replace(rolesGrant, "namespaces: [default]", "namespaces: ["+tenantNamespace+"]", 1))
	manifest := w.tenantPod("appliance", "default/lan")
	manifest.Annotations[selection.StaticAnnotation] = `{"default/lan": ["10.1.192.20"]}`
	manifest.Annotations[selection.ApplianceAnnotation] = `{"default/lan": {"roles": ["DHCPServer"]}}`
	appliance := w.startAs(w.tenant, manifest)
	server := w.startDnsmasqIn(appliance.netns, "net1", "--dhcp-range=10.1.192.50,10.1.192.69,1h")
	client := w.startAs(w.tenant, w.tenantPod("client", "default/lan"))
	w.waitForLogged(server, "DHCPACK", client.addr)
	w.must(w.multus.Del(w.t.Context(), client.sandbox))
	w.waitForLogged(server, "DHCPRELEASE", client.addr)
	w.must(server.Stop())
}

// testFailoverPair has a pod that is denied everything turn to the partner of a server that has failed, and release its lease there.
func (w defaultsWorld) testFailoverPair() {
	pair := w.withService(lab.ServiceConfig{Kind: lab.ServerKea, Relayed: true})
	pair.scope = lab.Scope{LeaseTime: time.Hour, T1: 5 * time.Second, T2: 10 * time.Second, Pools: w.splitPool(210)}
	pair.startPair()
	pod := w.startAs(w.tenant, w.tenantPod("isolated", "default/lan"))
	w.apply(tenantPolicy("isolated", ""))
	w.socketsOf(pod.member).waitForIsolation(w.outsideSockets(), true)
	pair.assertFollowsFailover(pod.pod, func() { w.must(w.multus.Del(w.t.Context(), pod.sandbox)) })
}
