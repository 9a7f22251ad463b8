//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/insomniacslk/dhcp/dhcpv4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestWithoutEvents checks that ADDs attach and reject correctly while the API server accepts no Event.
func TestWithoutEvents(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.dropEvents()
	kea, err := w.Lab.StartKea(t.Context(), time.Hour)
	w.must(err)
	first, second := w.attachMember("default", "first", 0, nil), w.attachMember("default", "second", 1, nil)
	held := []netip.Addr{first.addr, second.addr}

	twin := w.podSelecting("twin", fmt.Sprintf(`"mac":%q`, first.mac))
	w.assertCallFails(0, w.prepareAdd(twin, w.lan), types.ErrTryAgainLater, "needs a MAC address of its own", podevent.MACAddressInUse, "default/first")

	declines := w.addAfterLeaseLoss(kea, held, "pod", 0)
	w.vms = true
	declines += w.addAfterLeaseLoss(kea, held, "vm", 1)
	if declines == 0 {
		t.Error("the server has leased no address that a pod holds")
	}

	events, err := w.api.Client.CoreV1().Events("default").List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.kind=Pod"})
	w.must(err)
	if len(events.Items) > 0 {
		t.Errorf("the API server has accepted Events:%v", eventList(events.Items))
	}
}

// TestTakenAddressWithoutAnswers has a server lease a running pod's address, while neither that pod nor a gateway answers
// ARP, and there are no Events. Only the entry can tell the ADD of the conflict.
func TestTakenAddressWithoutAnswers(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.dropEvents()
	holder, netns := w.newPod("holder", 1)
	_, taken := resultAddresses(t, w.callCNI(1, w.Attach("ADD", holder, w.lan, netns)))
	w.runIn(netns, "ip", "link", "set", "net1", "arp", "off")

	// With a server in another subnet, the next hop is the router.
	remoteServer := dhcpv4.WithOption(dhcpv4.OptServerIdentifier(net.IPv4(192, 0, 2, 1)))
	for name, router := range map[string]dhcpv4.Modifier{
		"silent-router": dhcpv4.WithRouter(w.hostPrefix(2).Addr().AsSlice()),
		"no-router":     dhcpv4.WithoutOption(dhcpv4.OptionRouter),
	} {
		stop := w.startScriptedServer(taken.Addr(), dhcpv4.MessageTypeAck, remoteServer, router)
		pod, netns := w.newPod(name, 0)
		w.assertCallFails(0, w.Attach("ADD", pod, w.lan, netns), types.ErrInternal, "has leased an address that another pod has", "default/holder")
		stop()
	}
}
