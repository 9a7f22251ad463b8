// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestStaticAddresses applies the example to a real API server, and has a tenant of another namespace try to take
// its addresses.
func TestStaticAddresses(t *testing.T) {
	testenv.Declare(t, testenv.Fabric)
	t.Parallel()
	o := site.Options{ControllerArgs: []string{"--learn", "all"}, NodeArgs: []string{"--learn", "all"}}
	w := newKubeWorld(t, o)
	db := w.applyNetworkExample("static-address.yaml", nil)
	call := w.prepareAdd(db, w.lan)
	mac, addr := resultAddresses(t, w.callCNI(0, call))
	if addr != w.hostPrefix(20) {
		t.Fatalf("the example's pod has %s", addr)
	}
	w.assertPing(call.ContainerID, w.Lab.Phys.Gateway.String())
	w.assertNoDHCPv4From(mac)

	member := w.prepareAdd(w.podWithStaticAddresses("default", "member", 0, "", "10.1.192.30"), w.lan)
	w.callCNI(0, member)
	w.runIn(member.ContainerID, "ip", "addr", "add", "10.1.192.30/32", "dev", "net1")
	w.waitForPing(member.ContainerID, "-I", "10.1.192.30", w.Lab.Phys.Gateway.String())
	victims := map[string]*lab.Pings{"to the static address": w.startSmallPings("", w.Lab.Phys.Host(20)), "to the virtual IP": w.startSmallPings("", w.Lab.Phys.Host(30))}
	for name, pings := range victims {
		w.waitForPingReplies(name, pings, 1)
	}
	own := w.putTenantNAD()
	w.testTenantRequests(own)
	w.testTenantClaims(own)
	for name, pings := range victims {
		if lost := w.waitForPingReplies(name, pings, 50); lost > 0 {
			t.Errorf("%d pings %s were lost", lost, name)
		}
		w.must(pings.Stop())
	}
}

// putTenantNAD makes a NAD of the network in the namespace tenant, with all that could pass for a grant.
func (w kubeWorld) putTenantNAD() site.Network {
	w.t.Helper()
	ctx := w.t.Context()
	_, err := w.api.Client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "tenant"}}, metav1.CreateOptions{})
	w.must(err)
	own := w.lan
	own.Namespace = "tenant"
	w.apply(fmt.Sprintf(`
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  namespace: tenant
  name: lan
  annotations: {ovn-dhcp-ipam/static-ranges: "[{range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, namespaces: [tenant]}]"}
spec: {config: %q}`, own.Conf()))
	return own
}

// testTenantRequests asks for addresses in use and for free ones, through the tenant's own NAD and through the
// victim's.
func (w kubeWorld) testTenantRequests(own site.Network) {
	w.t.Helper()
	for i, request := range [][2]string{{"10.1.192.20", ""}, {"10.1.192.30", ""}, {"", "10.1.192.20"}, {"", "10.1.192.30"}, {"10.1.192.40", ""}} {
		pod := w.podWithStaticAddresses("tenant", fmt.Sprint("thief", i), 0, request[0], request[1])
		w.assertCallFails(0, w.prepareAdd(pod, own), types.ErrInvalidNetworkConfig, "namespace tenant may not use "+request[0]+request[1])
	}
	pod := w.Pod("tenant", "visitor", 0, "uid-visitor")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "default/lan", selection.VirtualAnnotation: `{"default/lan": "10.1.192.30"}`}
	w.assertCallFails(0, w.prepareAdd(pod, w.lan), types.ErrInvalidNetworkConfig, "namespace tenant may not use 10.1.192.30")
}

// testTenantClaims has a guest, whose port is open and which may choose its address, claim addresses of the range by
// ARP.
func (w kubeWorld) testTenantClaims(own site.Network) {
	w.t.Helper()
	tenant := *w.world
	tenant.lan = own
	v := tenant.startVM(kubevirt.New("tenant", "mallory", "lan"), 0)
	g, err := w.Lab.AddGuest(w.t.Context(), v.netns, v.call.IfName, v.mac, "mallory")
	w.must(err)
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "up")
	w.nbctl("--wait=hv", "sync")
	mallory := w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr())
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	frames := map[string][]byte{}
	for _, host := range []byte{20, 30, 40} {
		claimed := w.Lab.Phys.Host(host)
		frames[fmt.Sprint("announcement of ", claimed)] = arpFrame(broadcast, v.mac, v.mac, claimed, claimed)
		frames[fmt.Sprint("datagram from ", claimed)] = udpFrame(broadcast, v.mac, claimed, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("a datagram from ", claimed))
	}
	free := w.Lab.Phys.Host(50)
	frames["datagram from outside the range"] = udpFrame(broadcast, v.mac, free, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("a datagram from ", free))
	marker := udpFrame(broadcast, v.mac, mallory.addr, broadcastIPv4, [2]uint16{9, 9}, "marker")
	got := w.sendAndCollect(mallory, frames, marker, map[string]*station{"outside": outside}, func(string, []byte) {}, "datagram from outside the range")
	if want := []string{"datagram from outside the range"}; !slices.Equal(got["outside"], want) {
		w.t.Errorf("the physical network gets %q, want %q", got["outside"], want)
	}
}
