// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func ipsField(addr fmt.Stringer) string { return fmt.Sprintf(`"ips":[%q]`, addr) }

func podMAC(name string) net.HardwareAddr {
	return podnet.DeriveMAC("site", "default", name, "default/lan")
}

// podWithSelection returns a pod whose network selection element has further fields.
func (w *world) podWithSelection(namespace, name, fields string) *corev1.Pod {
	pod := w.Pod(namespace, name, 0, "uid-"+namespace+"-"+name)
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan","namespace":"default",` + fields + "}]"}
	return pod
}

func (w *siteWorld) waitForDNS(name string, want netip.Prefix) {
	w.t.Helper()
	w.eventually(func() string {
		if got, err := w.server.Lookup(w.t.Context(), name); !slices.Equal(got, []string{want.Addr().String()}) {
			return fmt.Sprintf("DNS has %v for %s (%v), want %s", got, name, err, want.Addr())
		}
		return ""
	})
}

// documentedPod returns the first pod of docs/guides/fixed-address.md.
func (w *world) documentedPod() *corev1.Pod {
	w.t.Helper()
	page, err := os.ReadFile("../../docs/guides/fixed-address.md")
	w.must(err)
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	pod := w.Pod("default", "", 0, "uid-documented")
	w.must(yaml.UnmarshalStrict([]byte(example), pod))
	return pod
}

// TestFixedAddress does what docs/guides/fixed-address.md says, with each server.
func TestFixedAddress(t *testing.T) {
	t.Parallel()
	for _, server := range siteServers {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			w := newSiteWorld(t)
			hosts := w.newHosts(lab.Udhcpc)
			hosts[0].mac = net.HardwareAddr{2, 0, 0, 0, 0, 0x51}
			hosts[0].addr = w.hostPrefix(51)
			w.startServer(lab.SiteConfig{Kind: server, Reservations: []lab.Reservation{
				{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 0x50}, Addr: w.hostPrefix(50).Addr()},
				{MAC: hosts[0].mac, Addr: w.hostPrefix(51).Addr()},
				{MAC: podMAC("reserved"), Addr: w.hostPrefix(52).Addr()},
			}})
			w.assertAddGives(0, w.preparePod(w.documentedPod()), w.hostPrefix(50))
			w.waitForDNS("db", w.hostPrefix(50))
			w.runHosts(hosts, func(h *siteHost) {
				machine := w.machineOnLAN(h.HostName)
				machine.NIC("nic1").MAC = h.mac.String()
				h.vm = w.startVM(machine, 0)
				h.guest = w.addGuest(h.vm)
				w.must(h.Start(h.guest.Netns))
			})
			w.testSameNameInNamespaces()
			w.testChangedRequest()
			w.testUnavailableAddresses()
			w.testReservationForRecreatedPod()
		})
	}
}

// testReservationForRecreatedPod reserves an address for a running pod, and recreates the pod long before its renewal.
func (w *siteWorld) testReservationForRecreatedPod() {
	pod := w.Pod("default", "late", 0, "uid-late")
	netns, leased := w.startGuidePod(pod, w.lan)
	reserved := w.hostPrefix(53)
	w.must(w.server.Reserve(w.t.Context(), lab.Reservation{MAC: podMAC("late"), Addr: reserved.Addr()}))
	w.waitForPodAddress(pod, netns, leased)

	w.callCNI(0, w.Attach("DEL", pod, w.lan, netns))
	w.must(w.Delete("pod", "default", "late"))
	again := w.Pod("default", "late", 0, "uid-late-again")
	w.assertAddGives(0, w.preparePod(again), reserved)
}

// TestReservationForRunningPod reserves an address for a running pod, which must move there when it renews its lease.
func TestReservationForRunningPod(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	leaseSeconds := map[string]int{lab.ServerKea: 20, lab.ServerDhcpd: 20}
	if testenv.AllCases(t) {
		leaseSeconds[lab.ServerDnsmasq] = 120
	}
	for server, seconds := range leaseSeconds {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			w := newSiteWorld(t)
			w.startServer(lab.SiteConfig{Kind: server, LeaseSeconds: seconds})
			pod := w.Pod("default", "late", 0, "uid-late")
			netns, _ := w.startGuidePod(pod, w.lan)
			reserved := w.hostPrefix(53)
			w.must(w.server.Reserve(t.Context(), lab.Reservation{MAC: podMAC("late"), Addr: reserved.Addr()}))
			w.waitForPodAddress(pod, netns, reserved)
			w.waitForPodEvent(pod, "DHCPLeaseLost", "rejected the lease")
			w.waitForPodEvent(pod, "DHCPAddressChanged", reserved.Addr().String())
		})
	}
}

// testSameNameInNamespaces starts pods of one name in several namespaces, with addresses from the pool. Each must have a
// DNS name of its own.
func (w *siteWorld) testSameNameInNamespaces() {
	pods := []struct{ namespace, hostname, want string }{
		{"default", "", "web"},
		{"shop", "", "web-shop"},
		{"blog", "web", "web-blog"}, // as in a StatefulSet
		{"shop-eu", "", "web-shop-eu--d3b789ed"},
		{"wiki", "docs", "docs"},
	}
	for i, p := range pods {
		addr := w.hostPrefix(byte(150 + i))
		field := ipsField(addr)
		if i%2 == 1 {
			field = ipsField(addr.Addr())
		}
		pod := w.podWithSelection(p.namespace, "web", field)
		pod.Spec.Hostname = p.hostname
		w.assertAddGives(0, w.preparePod(pod), addr)
	}
	for i, p := range pods {
		w.waitForDNS(p.want, w.hostPrefix(byte(150+i)))
	}
}

// testChangedRequest deletes a pod, and creates it again with another address from the pool.
func (w *siteWorld) testChangedRequest() {
	call := w.preparePod(w.podWithSelection("default", "moved", ipsField(w.hostPrefix(170))))
	w.assertAddGives(0, call, w.hostPrefix(170))
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "moved"))
	again := w.podWithSelection("default", "moved", ipsField(w.hostPrefix(171)))
	again.UID = "uid-again"
	w.assertAddGives(0, w.preparePod(again), w.hostPrefix(171))
}

// testUnavailableAddresses requests addresses that the server doesn't offer. Nothing may be left of the ADDs.
func (w *siteWorld) testUnavailableAddresses() {
	before := w.snapshot(0)
	var adds sync.WaitGroup
	for name, test := range map[string]struct {
		requested netip.Prefix
		offered   string
	}{
		"taken":    {w.hostPrefix(150), "10.1.192."},
		"outside":  {w.hostPrefix(20), "10.1.192."},
		"foreign":  {netip.MustParsePrefix("192.0.2.9/24"), "10.1.192."},
		"reserved": {w.hostPrefix(160), "10.1.192.52"},
	} {
		call := w.preparePod(w.podWithSelection("default", name, ipsField(test.requested)))
		adds.Go(func() {
			w.assertCallFails(0, call, types.ErrInvalidNetworkConfig, "requested "+test.requested.Addr().String(), "offers "+test.offered, podMAC(name).String())
			if leases, err := w.server.Leases(podMAC(name)); err != nil || len(leases) > 0 {
				w.t.Errorf("%s: the server has leases %v (%v), want none", name, leases, err)
			}
		})
	}
	adds.Wait()
	w.waitForCleanup(0, before)
}

// TestSelectionThroughMultus has the real Multus pass on the fields of network selection elements.
func TestSelectionThroughMultus(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	multus, err := w.installMultus()
	w.must(err)
	add := func(pod *corev1.Pod) error {
		w.must(w.PutPod(pod))
		_, err := multus.Add(t.Context(), kube.Sandbox{Pod: pod, ContainerID: pod.Name, Netns: w.Lab.NetnsPath(w.addNetns(pod.Name))})
		return err
	}
	manifest, err := os.ReadFile("testdata/pod-ips.yaml")
	w.must(err)
	fixed := w.Pod("default", "", 0, "")
	w.must(yaml.UnmarshalStrict(manifest, fixed))
	w.must(add(fixed))
	w.assertPing("fixed", "-I", "10.1.192.150", w.Lab.Phys.Gateway.String())

	w.must(add(w.podWithSelection("default", "extra", `"interfaceRequest":"lan0","cni-args":{"ips":["10.1.192.151"]},"mtu":1400,"bandwidth":{"ingressRate":1000}`)))
	if got := w.runIn("extra", "ip", "-o", "-4", "addr", "show", "lan0"); !strings.Contains(got, "10.1.192.151/24") {
		t.Errorf("lan0 has %s, want 10.1.192.151/24", got)
	}
	w.waitForWarning("Pod", "extra", podevent.NetworkSelectionIgnored, `unknown field "mtu"`)
	w.waitForWarning("Pod", "extra", podevent.NetworkSelectionIgnored, `capability "bandwidth"`)

	for _, test := range []struct{ name, fields, want string }{
		{"misspelt", `"ip":"10.1.192.152"`, "did you mean"},
		{"length", `"ips":["10.1.192.152/16"]`, "requested 10.1.192.152/16, but DHCP server 10.1.192.1 offers 10.1.192.152/24"},
		{"dual", `"ips":["10.1.192.152","2001:db8::1"]`, "IPv6"},
	} {
		if err := add(w.podWithSelection("default", test.name, test.fields)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: ADD: %v, want %q", test.name, err, test.want)
		}
	}
	if leases, err := w.Lab.DHCP.Leases(); err != nil || len(leases) != 2 {
		t.Errorf("leases = %v, %v, want those of the two running pods", leases, err)
	}
}

// TestFixedAddressOutlivesLease restarts the daemon, and has the server offer another address for a while.
func TestFixedAddressOutlivesLease(t *testing.T) {
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-hostsfile=" + hosts, "--dhcp-option=option:T1,3", "--dhcp-option=option:T2,5"}}})
	reserve := func(addr netip.Prefix) {
		w.must(os.WriteFile(hosts, fmt.Appendf(nil, "%s,%s\n", podMAC("db"), addr.Addr()), 0o644))
		w.must(w.Lab.DHCP.Reload())
	}
	pod := w.podWithSelection("default", "db", ipsField(w.hostPrefix(150)))
	call := w.preparePod(pod)
	w.assertAddGives(0, call, w.hostPrefix(150))
	// A mistake in the selection of a running pod has no effect.
	w.must(w.ChangePod("default", "db", func(pod *corev1.Pod) {
		pod.Annotations[podnet.SelectionAnnotation] = `[{"name":"lan","ips":7,"ip":8}]`
	}))
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))
	w.assertAddGives(0, call, w.hostPrefix(150))

	reserve(w.hostPrefix(60))
	w.waitForPodEvent(pod, "DHCPLeaseLost", "accepts no other address")
	w.eventually(func() string {
		if !strings.Contains(w.Lab.DHCP.Log(), fmt.Sprintf("DHCPOFFER(%s) 10.1.192.60", w.Lab.Phys.Bridge)) {
			return "the server has not offered another address"
		}
		return ""
	})
	reserve(w.hostPrefix(150))
	w.waitForPodEvent(pod, "DHCPAddressChanged", "10.1.192.150")
	w.waitForPing(call.ContainerID, w.Lab.Phys.Gateway.String())
	if events := w.podEvents(pod).String(); strings.Contains(events, "10.1.192.60") {
		t.Errorf("the pod took another address:%s", events)
	}
}

// TestFixedAddressFromSecondServer has two servers with a pool each. The one with the address answers later.
func TestFixedAddressFromSecondServer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	netns := w.addNetns("second")
	w.must(w.Lab.JoinPhys(t.Context(), netns, "eth0"))
	w.runIn(netns, "ip", "addr", "add", w.hostPrefix(2).String(), "dev", "eth0")
	w.runIn(netns, "ip", "link", "set", "eth0", "up")
	second := w.Lab.InNetns(t.Context(), netns, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=eth0",
		"--no-ping", "--leasefile-ro", "--dhcp-reply-delay=1", "--dhcp-range=10.1.192.20,10.1.192.30")
	w.must(second.Start())
	t.Cleanup(func() { _ = second.Wait() }) // the end of the test's context kills it
	w.eventually(func() string {
		if !strings.Contains(w.runIn(netns, "ss", "-Hlnu"), ":67") {
			return "the second server does not listen"
		}
		return ""
	})
	w.assertAddGives(0, w.preparePod(w.podWithSelection("default", "db", ipsField(w.hostPrefix(25)))), w.hostPrefix(25))
	w.waitForServerLog("DHCPOFFER", 1)
	if lease := w.lease(podMAC("db").String()); lease != nil {
		t.Errorf("the first server has lease %v, want only an offer:\n%s", lease, w.Lab.DHCP.Log())
	}
}

// TestFixedAddressOfVM adds fields to the selection that KubeVirt writes, as a webhook can.
func TestFixedAddressOfVM(t *testing.T) {
	t.Parallel()
	for _, answer := range []string{"", podnet.AnswerOVN} {
		t.Run("answer="+answer, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, LeaseTime: time.Hour}})
			w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "answer": answer, "startWithoutLease": true}})
			w.must(w.PutNetwork(w.lan))
			put := func(pod *corev1.Pod, fields string) *corev1.Pod {
				pod.Annotations[podnet.SelectionAnnotation] = strings.Replace(pod.Annotations[podnet.SelectionAnnotation], "{", "{"+fields+",", 1)
				w.must(w.PutPod(pod))
				return pod
			}
			here, there := w.Lab.Nodes[0].Name, w.Lab.Nodes[1].Name
			m := w.machineOnLAN("vm1")
			v := w.prepareSandbox(m, put(m.Start(here), ipsField(w.hostPrefix(150))), 0)
			v.mac, v.addr = resultAddresses(t, w.callCNI(0, v.call))
			w.waitForDHCPEvent(w.startGuest(v), w.hostPrefix(150), "bound", 1)

			target := w.prepareSandbox(m, put(m.Target(here, there), ipsField(w.hostPrefix(151))+`,"macc":""`), 1)
			w.assertAddGives(1, target.call, w.hostPrefix(150))
			w.waitForPodEvent(target.pod, podevent.NetworkSelectionIgnored, "next start will fail")
			w.waitForPodEvent(target.pod, podevent.NetworkSelectionIgnored, "10.1.192.151 in ips is ignored")

			other := w.machineOnLAN("vm2")
			second := w.prepareSandbox(other, put(other.Start(here), ipsField(w.hostPrefix(150))), 0)
			w.assertCallFails(0, second.call, types.ErrInvalidNetworkConfig, "requested 10.1.192.150, but", "offers 10.1.192.")
			if leases, err := w.Lab.DHCP.Leases(); err != nil || len(leases) != 1 {
				t.Errorf("leases = %v, %v, want only that of vm1", leases, err)
			}

			// vm2 has no attachment in its first pod, so the NIC of its target is a new one.
			plugged := w.prepareSandbox(other, put(other.Target(here, there), `"ips":["10.1.192.152/16"]`), 1)
			if r := w.callCNI(1, plugged.call); len(r.IPs) != 1 {
				t.Errorf("the new NIC has %v, want one address", r.IPs)
			}
			w.waitForPodEvent(plugged.pod, podevent.NetworkSelectionIgnored, "the migration continues without that address")
		})
	}
}
