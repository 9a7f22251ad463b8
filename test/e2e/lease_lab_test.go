//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestRenewals checks that leases are renewed, even after a stop and a crash of the daemon. A layer2
// network that the site's OVN is too old for must not disturb that.
func TestRenewals(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: quickRenewalArgs}})
	if !w.hasDHCPRelay() {
		w.testOverlayRejected()
	}
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	addr := w.callCNI(0, call).IPs[0].Address.IP.String()
	w.assertShippedPrivileges(netns)
	ack := "DHCPACK(br0) " + addr
	w.waitForServerLog(ack, 2)
	discovers := strings.Count(w.Lab.DHCP.Log(), "DHCPDISCOVER")
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		w.must(w.StopNode(0, sig))
		w.must(w.StartNode(t.Context(), 0))
		w.waitForServerLog(ack, strings.Count(w.Lab.DHCP.Log(), ack)+2)
	}
	if got := w.runIn(netns, "ip", "-o", "-4", "addr", "show", "net1"); !strings.Contains(got, addr) {
		t.Errorf("address: %s, want %s", got, addr)
	}
	if n := strings.Count(w.Lab.DHCP.Log(), "DHCPDISCOVER"); n > discovers {
		t.Errorf("%d DISCOVERs since the ADD: a renewal was a new exchange", n-discovers)
	}
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
}

// TestServerChangesAddress has the server refuse a renewal and lease another address. Pod, Open
// vSwitch, annotation and OVN must follow, and with them the verdicts of two policies on the pod's traffic.
func TestServerChangesAddress(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	w := newWorld(t, site.Options{NodeArgs: metricsArgs, Lab: lab.Options{DNSMasqArgs: append([]string{"--dhcp-hostsfile=" + hosts}, quickRenewalArgs...)}})
	pod := w.Pod("default", "web", 0, "uid-web")
	pod.Labels = map[string]string{"app": "web"}
	call := w.prepareAdd(pod, w.lan)
	netns := call.ContainerID
	web := w.waitForMember(pod, netns, w.callCNI(0, call))
	former := web.addr
	stations := map[string]*station{"web": web.station, "db": w.attachMember("default", "db", 0, map[string]string{"app": "db"}).station}
	w.apply(policyYAML("by-label", "{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: 80}]}]}"))
	w.apply(policyYAML("by-address", fmt.Sprintf("{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{ipBlock: {cidr: %s/32}}], ports: [{port: 81}]}]}", former)))
	w.waitForTraffic("with the first lease", stations, map[string]bool{"web>db tcp/80": true, "web>db tcp/81": true, "web>db tcp/82": false})

	const now = "10.1.192.77"
	w.must(w.Lab.DHCP.Stop())
	w.must(os.WriteFile(hosts, fmt.Appendf(nil, "%s,%s\n", web.mac, now), 0o644))
	w.must(w.Lab.DHCP.Start(t.Context()))
	w.waitForServerLog(fmt.Sprintf("DHCPNAK(br0) %s %s", former, web.mac), 1)
	w.waitForPodAddress(pod, netns, netip.MustParsePrefix(now+"/24"))
	web.addr = netip.MustParseAddr(now)
	w.waitForTraffic("with the new lease", stations, map[string]bool{"web>db tcp/80": true, "web>db tcp/81": false})
	if got := w.callCNI(0, call).IPs[0].Address.IP.String(); got != now {
		t.Errorf("a repeated ADD gives %s", got)
	}
	w.waitForPing(netns, w.Lab.Phys.Gateway.String())
	w.waitForPodEvent(pod, "DHCPAddressChanged", now)
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_dhcp_naks_total{family="IPv4"}`, `ovn_dhcp_ipam_dhcp_renewals_total{family="IPv4",result="refused"}`)
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
}

// TestLeaseLost lets a lease expire while there is no server. The pod must lose its address in all places, an
// Event must say so, and the pod must get an address when the server is back.
func TestLeaseLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: metricsArgs})
	kea, err := w.Lab.StartKea(t.Context(), 6*time.Second)
	w.must(err)
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	_, addr := resultAddresses(t, w.callCNI(0, call))
	w.waitForPodAddress(pod, netns, addr)
	hiding, elsewhere := w.newPod("hiding", 0) // renames its interface, so that the daemon can't take the address from it
	w.callCNI(0, w.Attach("ADD", hiding, w.lan, elsewhere))
	w.runIn(elsewhere, "ip", "link", "set", "net1", "down")
	w.runIn(elsewhere, "ip", "link", "set", "net1", "name", "other")
	w.runIn(elsewhere, "ip", "link", "set", "other", "up")
	w.must(kea.Stop())
	w.waitForPodAddress(pod, netns, netip.Prefix{})
	w.eventually(func() string {
		if e, _ := w.entry(hiding, "default/lan"); len(e.Addrs) > 0 {
			return fmt.Sprintf("OVN still lets the pod that has renamed its interface use %v", e.Addrs)
		}
		return ""
	})
	w.waitForPodEvent(pod, "DHCPLeaseLost", addr.String()+" on network lan: DHCP server")
	w.waitForPodEvent(pod, "DHCPLeaseLost", "before it expired")
	w.waitForLogLine("level=WARN", "pod=default/web", "reason=DHCPLeaseLost")
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_node_leases{physical_network="physnet",state="lost"}`, `ovn_dhcp_ipam_dhcp_renewals_total{family="IPv4",result="unanswered"}`)
	w.must(kea.Start(t.Context()))
	w.waitForPodAddress(pod, netns, addr)
	w.waitForPing(netns, w.Lab.Phys.Gateway.String())
	w.testLeaseLostWhileOVSHangs(kea, pod, netns, addr)
	call.Command = "DEL"
	w.callCNI(0, call)
	w.eventually(func() string {
		if mac := kea.Holder(addr.Addr()); mac != "" {
			return "after DEL the address is leased to " + mac
		}
		return ""
	})
}

// testLeaseLostWhileOVSHangs has a pod lose its lease and get it back while Open vSwitch's database hangs. So the
// daemon takes the address away, but can't note that everywhere. The pod must have the address in all places in the
// end.
func (w *world) testLeaseLostWhileOVSHangs(kea *lab.Kea, pod *corev1.Pod, netns string, addr netip.Prefix) {
	w.t.Helper()
	w.must(kea.Stop())
	thaw := w.freezeOVS("db")
	w.eventually(func() string {
		if addrs := w.interfaceAddrs(netns); len(addrs) > 0 {
			return fmt.Sprintf("the pod still has %v", addrs)
		}
		return ""
	})
	granted := len(kea.Transactions())
	w.must(kea.Start(w.t.Context()))
	w.eventually(func() string {
		if len(kea.Transactions()) == granted {
			return "the server hasn't granted the lease again"
		}
		return ""
	})
	thaw()
	w.waitForPodAddress(pod, netns, addr)
}

// TestKilledAtAnyMoment kills the daemon twenty times during ADDs and DELs. Once the runtime has cleaned up as
// usual, all places must agree on who has which lease. The environment variable KILLS sets another number, and
// SEED chooses the moments.
func TestKilledAtAnyMoment(t *testing.T) {
	t.Parallel()
	kills := 20
	if n := os.Getenv("KILLS"); n != "" {
		if _, err := fmt.Sscan(n, &kills); err != nil {
			t.Fatalf("KILLS=%s: %v", n, err)
		}
	}
	const pods = 4
	random := rand.New(rand.NewPCG(seed.FromEnv(t), 0))
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	objects, calls, live := make([]*corev1.Pod, pods), make([]site.Call, pods), make([]bool, pods)
	for i := range pods {
		pod, netns := w.newPod(fmt.Sprintf("web%d", i), 0)
		objects[i], calls[i] = pod, w.Attach("ADD", pod, w.lan, netns)
	}
	attached := func() map[string]*corev1.Pod {
		pods := map[string]*corev1.Pod{}
		for i, call := range calls {
			if live[i] {
				pods[call.ContainerID] = objects[i]
			}
		}
		return pods
	}
	for kill := range kills {
		var wg sync.WaitGroup
		for i := range pods {
			wg.Go(func() {
				call := calls[i]
				if call.Command = "ADD"; live[i] {
					call.Command = "DEL"
				}
				if _, err := w.CNI(t.Context(), 0, call); err == nil {
					live[i] = !live[i]
				}
			})
		}
		time.Sleep(time.Duration(random.Int64N(int64(150 * time.Millisecond)))) // the moment is what the test varies
		w.must(w.StopNode(0, syscall.SIGKILL))
		w.must(w.StartNode(t.Context(), 0))
		wg.Wait()
		for i := range pods {
			// A runtime makes a DEL after an ADD or a DEL that failed.
			if kill%2 == 0 == live[i] {
				continue
			}
			call := calls[i]
			call.Command = "DEL"
			w.callCNI(0, call)
			live[i] = false
		}
		if kill%2 == 0 { // all others were deleted
			w.waitForConsistentState(attached())
		}
	}
	for i := range pods {
		if !live[i] {
			w.callCNI(0, calls[i])
			live[i] = true
		}
	}
	w.waitForConsistentState(attached())
	for i := range pods {
		calls[i].Command = "DEL"
		w.callCNI(0, calls[i])
		w.must(w.Delete("pod", "default", objects[i].Name))
		w.waitForNoLease(objects[i])
	}
	w.waitForCleanup(0, before)
}

// waitForConsistentState waits until the DHCP server, the records of node 0, the pods' interfaces, Open vSwitch, the
// annotations and OVN have exactly these pods, each with one address. The map's keys are the pods' network namespaces.
func (w *world) waitForConsistentState(pods map[string]*corev1.Pod) {
	w.t.Helper()
	var keys []string
	for netns := range pods {
		keys = append(keys, netns+":net1")
	}
	slices.Sort(keys)
	// A lease that could not be released at once may remain for another half minute, with its records.
	w.eventually(func() string {
		leases, err := w.Lab.DHCP.Leases()
		w.must(err)
		if len(leases) != len(pods) {
			return fmt.Sprintf("%d leases for %d pods: %+v", len(leases), len(pods), leases)
		}
		for _, kind := range []string{"attachments", "leases"} {
			if diff := cmp.Diff(keys, w.records(kind)); diff != "" {
				return kind + " of record: " + diff
			}
		}
		for netns, pod := range pods {
			l := w.lease(podnet.DeriveMAC("site", pod.Namespace, pod.Name, "default/lan").String())
			if l == nil {
				return fmt.Sprintf("no lease of %s: %+v", pod.Name, leases)
			}
			if diff := w.podAddressMismatch(pod, netns, netip.PrefixFrom(l.Addr, w.Lab.Phys.Subnet.Bits())); diff != "" {
				return pod.Name + ": " + diff
			}
		}
		return ""
	})
}
