//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// withEachServer runs a scenario with Kea, and with all cases also with further kinds of server. The pool is .100 to .150.
func withEachServer(t *testing.T, scenario func(*serviceWorld), further ...string) {
	kinds := []string{lab.ServerKea}
	if testenv.AllCases(t) {
		kinds = append(kinds, further...)
	}
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w := newServiceWorld(t, 2, lab.ServiceConfig{Kind: kind})
			w.scope = lab.Scope{
				LeaseTime: time.Hour, T1: 30 * time.Minute, T2: 50 * time.Minute,
				Pools: []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(150)}},
			}
			scenario(w)
		})
	}
}

func macOfPod(name string) net.HardwareAddr {
	return podnet.DeriveMAC("site", "default", name, "default/lan")
}

// TestAddressOfOutsideHost has the server offer addresses of a printer to each kind of workload. The printer must lose no ping.
func TestAddressOfOutsideHost(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases, testenv.OlderOVN)
	t.Parallel()
	withEachServer(t, func(w *serviceWorld) {
		const printerMAC = "02:70:00:00:00:01"
		printer := w.addSiteHost("printer", printerMAC, w.hostPrefix(50))
		user := w.addSiteHost("user", "02:70:00:00:00:02", w.hostPrefix(40))
		// offerNext returns another address of the printer, which the server has reserved for a client.
		last := byte(50)
		offerNext := func(client net.HardwareAddr) netip.Prefix {
			last++
			w.runIn(printer, "ip", "address", "add", w.hostPrefix(last).String(), "dev", "eth0")
			w.replaceReservations(lab.Reservation{MAC: client, Addr: w.Lab.Phys.Host(last)})
			return w.hostPrefix(last)
		}
		assertDeclined := func(pod *corev1.Pod, taken netip.Prefix) {
			w.t.Helper()
			got := w.waitForAddressOtherThan(pod, taken.Addr())
			if log := w.service.Log(0); !strings.Contains(log, "DHCPDECLINE") || !strings.Contains(log, taken.Addr().String()) {
				w.t.Errorf("%s has %s, but has not declined %s:\n%s", pod.Name, got, taken, log)
			}
			w.waitForPodEvent(pod, podevent.DHCPAddressDeclined, printerMAC)
		}
		w.startServer(0)

		taken := offerNext(macOfPod("web"))
		stop := w.startLosslessPings(user, taken.Addr())
		web := w.attachMember("default", "web", 0, nil)
		assertDeclined(web.pod, taken)
		w.waitForReachable(web.addr.String())
		stop()

		taken = offerNext(macOfPod("fixed"))
		stop = w.startLosslessPings(user, taken.Addr())
		w.assertCallFails(0, w.prepareAdd(w.podSelecting("fixed", ipsField(taken)), w.lan), types.ErrInternal, "is in use by the host with MAC address "+printerMAC)
		w.assertGatewayHasNoEntry(taken.Addr(), macOfPod("fixed"))
		stop()

		for _, vm := range []struct{ name, answer string }{{"guest", ""}, {"answered", podnet.AnswerOVN}} {
			w.setIPAM(podnet.IPAM{Answer: vm.answer})
			taken = offerNext(macOfVM(vm.name))
			stop = w.startLosslessPings(user, taken.Addr())
			v := w.newVM(vm.name, 1)
			if v.addr == taken {
				w.t.Errorf("the ADD of %s has returned the printer's address", vm.name)
			}
			assertDeclined(v.pod, taken)
			w.bootGuestOnline(v)
			stop()
		}
	}, lab.ServerDnsmasq)
}

// TestLaterAddressOfOutsideHost changes a running pod's reservation to the address of a printer.
func TestLaterAddressOfOutsideHost(t *testing.T) {
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerKea})
	first, taken := w.hostPrefix(50), w.hostPrefix(51)
	w.scope = lab.Scope{
		LeaseTime: 20 * time.Second, T1: 2 * time.Second, T2: 4 * time.Second,
		Pools:        []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(150)}},
		Reservations: []lab.Reservation{{MAC: macOfPod("web"), Addr: first.Addr()}},
	}
	w.startServer(0)
	w.addSiteHost("printer", "02:70:00:00:00:01", taken)
	stop := w.startLosslessPings(w.addSiteHost("user", "02:70:00:00:00:02", w.hostPrefix(40)), taken.Addr())
	web := w.attachMember("default", "web", 0, nil)
	w.replaceReservations(lab.Reservation{MAC: web.mac, Addr: taken.Addr()})
	got := w.waitForAddressOtherThan(web.pod, first.Addr())
	if got == taken {
		t.Fatalf("the pod has taken the printer's address:\n%s", w.service.Log(0))
	}
	w.waitForPingAnsweredBy(got.Addr(), web.mac)
	stop()
}

// TestFormerAddressOfOutsideHost has a printer take the address of a pod that is then recreated. dnsmasq leases a declined address
// again to a client that asks for it.
func TestFormerAddressOfOutsideHost(t *testing.T) {
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerDnsmasq})
	w.scope = lab.Scope{LeaseTime: time.Hour, Pools: []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(150)}}}
	w.startServer(0)
	start := func(uid string) (site.Call, netip.Prefix) {
		pod := w.Pod("default", "db-0", 0, uid)
		w.must(w.PutPod(pod))
		call := w.Attach("ADD", pod, w.lan, w.addNetns(uid))
		_, addr := resultAddresses(t, w.callCNI(0, call))
		return call, addr
	}
	call, former := start("first")
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "db-0"))
	w.addSiteHost("printer", "02:70:00:00:00:01", former)
	if _, got := start("second"); got == former || !strings.Contains(w.service.Log(0), "DHCPDECLINE") {
		t.Errorf("the pod has %s, want another address than %s after a DECLINE:\n%s", got, former, w.service.Log(0))
	}
}

// TestProxyARP has a router that answers for every address. That is no reason to decline one, but a host behind it still is, even if
// that has an address in each half of the subnet.
func TestProxyARP(t *testing.T) {
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerKea})
	free, taken := w.hostPrefix(50), w.hostPrefix(51)
	w.scope = lab.Scope{
		LeaseTime: time.Hour, T1: 30 * time.Minute, T2: 50 * time.Minute,
		Pools:        []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(150)}},
		Reservations: []lab.Reservation{{MAC: macOfPod("web"), Addr: free.Addr()}, {MAC: macOfPod("db"), Addr: taken.Addr()}},
	}
	w.startServer(0)
	printer := w.addSiteHost("printer", "02:70:00:00:00:01", taken)
	w.runIn(printer, "ip", "address", "add", w.hostPrefix(51+128).String(), "dev", "eth0")
	proxy := w.addSiteHost("proxy", "02:70:00:00:00:02", w.hostPrefix(40))
	// Linux answers a probe for each local address, and no other request from one.
	w.runIn(proxy, "sh", "-ec", fmt.Sprintf("ip link set lo up; ip route add local %s dev lo", w.Lab.Phys.Subnet))
	if got := w.attachMember("default", "web", 0, nil).addr; got != free.Addr() || strings.Contains(w.service.Log(0), "DHCPDECLINE") {
		t.Errorf("the pod has %s, want %s without a DECLINE:\n%s", got, free, w.service.Log(0))
	}
	if got := w.attachMember("default", "db", 0, nil).addr; got == taken.Addr() {
		t.Errorf("the pod has the printer's address %s", got)
	}
}

// TestMACOfOutsideHost has a VM and pods ask for the MAC addresses of running DHCP clients. For the second pod, the switch drops the
// node's question, as DHCP snooping does if it verifies MAC addresses. The opposite case is a rolling update of a pod with a fixed MAC address.
func TestMACOfOutsideHost(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases, testenv.OlderOVN)
	t.Parallel()
	withEachServer(t, func(w *serviceWorld) {
		w.startServer(0)
		user := w.addSiteHost("user", "02:70:00:00:00:09", w.hostPrefix(40))
		addWithMAC := func(name string, node int, mac string) site.Call {
			pod := w.podSelecting(name, fmt.Sprintf(`"mac":%q`, mac))
			pod.Spec.NodeName = w.Lab.Nodes[node].Name
			return w.prepareAdd(pod, w.lan)
		}
		const fileServer = "02:70:00:00:00:01"
		netns := w.addSiteHost("files", fileServer, w.hostPrefix(41))
		w.runIn(netns, "ip", "address", "flush", "dev", "eth0")
		client, err := w.Lab.NewDHCPClient(lab.Udhcpc, "files")
		w.must(err)
		w.must(client.Start(netns))
		addr, err := client.Await(w.t.Context())
		w.must(err)

		stop := w.startLosslessPings(user, addr.Addr())
		copied := w.machineOnLAN("twin")
		copied.NICs[0].MAC = fileServer
		v := w.prepareSandbox(copied, w.putLauncher(copied, 0), 0)
		w.assertCallFails(0, v.call, types.ErrTryAgainLater, "MAC address "+fileServer+" is in use", addr.Addr().String())
		w.must(w.Delete("pod", v.pod.Namespace, v.pod.Name))
		for node := range 2 {
			call := addWithMAC(fmt.Sprint("twin", node), node, fileServer)
			w.assertCallFails(node, call, types.ErrTryAgainLater, "MAC address "+fileServer+" is in use", addr.Addr().String())
			call.Command = "DEL"
			w.callCNI(node, call)
			stop() // The second pod's own DISCOVER diverts the host's traffic until the host has answered.
			w.runInPhys(fmt.Sprintf(`nft 'table bridge snooping {
				chain c {
					type filter hook prerouting priority 0
					udp dport 67 @th,288,48 0x%s ether saddr != %s drop
				}
			}'`, strings.ReplaceAll(fileServer, ":", ""), fileServer))
			stop = func() { w.waitForPing(user, addr.Addr().String()) }
		}
		for line := range strings.Lines(w.service.Log(0)) {
			isOnlyOffer := strings.Contains(line, "DISCOVER") || strings.Contains(line, "OFFER") // ISC dhcpd logs their host names.
			if strings.Contains(line, "RELEASE") || strings.Contains(line, "DECLINE") || strings.Contains(line, "twin") && !isOnlyOffer {
				w.t.Errorf("a pod has touched the host's lease: %s", line)
			}
		}

		const fixed = "02:70:00:00:00:02"
		old := addWithMAC("old", 0, fixed)
		_, leased := resultAddresses(w.t, w.callCNI(0, old))
		next := addWithMAC("next", 1, fixed)
		w.assertCallFails(1, next, types.ErrTryAgainLater, "needs a MAC address of its own", "default/old")
		w.waitForPing(user, leased.Addr().String())
		old.Command = "DEL"
		w.callCNI(0, old)
		_, leased = resultAddresses(w.t, w.callCNI(1, next))
		w.waitForPing(user, leased.Addr().String())
	}, lab.ServerDnsmasq, lab.ServerDhcpd)
}

// TestNetmaskOfOverlay leaves the netmask out of dnsmasq's range, which then takes that of the address's class.
func TestNetmaskOfOverlay(t *testing.T) {
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{OverlayGateways: 1}})
	server := w.startPageServer(lab.ServerDnsmasq, ",255.255.255.0", "")
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.assertCallFails(0, call, types.ErrInternal, "offers the netmask 255.0.0.0", "subnet 10.50.0.0/24 has 255.255.255.0")
	w.must(server.Stop(t.Context()))
	w.startPageServer(lab.ServerDnsmasq)
	if _, got := resultAddresses(t, w.callCNI(0, call)); got.Masked() != w.Lab.Overlay.Subnet {
		t.Errorf("the pod has %s, want an address of %s", got, w.Lab.Overlay.Subnet)
	}
}

// TestPodDoesNotWaitForGuestWithoutLease has a server offer pods the addresses of two static guests that have no lease to lose. The
// server refuses one of them, and the other's node has lost its VLAN. Each pod must get another address in its first ADD.
func TestPodDoesNotWaitForGuestWithoutLease(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	onContestSites(t, func(w *serviceWorld, _ contestSite) {
		refused, cutOff := w.hostPrefix(50), w.hostPrefix(51)
		w.scope.Pools = []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(150)}}
		w.scope.Reservations = []lab.Reservation{{MAC: macOfVM("refused"), Addr: refused.Addr()}, {MAC: macOfVM("cut-off"), Addr: cutOff.Addr()}}
		w.startServer(0)
		var holders []*vm
		for node, name := range []string{"cut-off", "refused"} {
			holder := w.newVM(name, node)
			w.waitForGuestReachable(w.bootStaticGuest(holder), holder.addr)
			w.waitForVMAddress(holder, podnet.StateBound, holder.addr)
			holders = append(holders, holder)
		}
		w.must(runCommand(w.Lab.InPhys(w.t.Context(), "ip", "link", "set", w.Lab.Nodes[0].Name, "nomaster")))
		w.must(w.service.Stop(0))
		w.must(w.service.LoseLeases(0))
		w.scope.Reservations = []lab.Reservation{{MAC: macOfPod("first"), Addr: refused.Addr()}, {MAC: macOfPod("second"), Addr: cutOff.Addr()}}
		w.startServer(0)
		assertGetsAnother := func(name string, taken netip.Prefix) {
			w.t.Helper()
			if got := w.attachMember("default", name, 1, nil).addr; got == taken.Addr() {
				w.t.Errorf("pod %s has started with %s", name, got)
			}
		}
		w.eventually(func() string {
			if e, _ := w.entry(holders[1].pod, "default/lan"); e.DHCP.Renewal.Ending == "" {
				return fmt.Sprintf("the server has not refused the guest: %+v", e.DHCP)
			}
			return ""
		})
		assertGetsAnother("first", refused)
		time.Sleep(time.Until(w.leaseEnd(holders[0])))
		assertGetsAnother("second", cutOff)
		w.must(runCommand(w.Lab.InPhys(w.t.Context(), "ip", "link", "set", w.Lab.Nodes[0].Name, "master", w.Lab.Phys.Bridge)))
	})
}
