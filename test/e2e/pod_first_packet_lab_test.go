//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestAddWaitsForOVN freezes ovn-controller before a pod gets its lease, so that OVN keeps dropping packets from the
// leased address. The ADD must not return until ovn-controller runs again, and then the pod's first packet must pass.
// Without the freeze, OVN is usually ready before a test can send that packet, whether the ADD has waited or not.
func TestAddWaitsForOVN(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: []string{"--add-timeout", "3m", "--install-timeout", "1m"}})
	w.must(w.Lab.DHCP.Stop())
	pod, netns := w.newPod("web", 0)
	discovers := worldNode{w, 0}.countAtSwitch("discovers", "udp dport 67")
	added := make(chan error, 1)
	go func() {
		_, err := w.CNI(t.Context(), 0, w.Attach("ADD", pod, w.lan, netns))
		added <- err
	}()
	poll.Eventually(t, poll.True("OVN to install the port", func() bool {
		return w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:sandbox="+netns, "external_ids:ovn-installed=true") != ""
	}))
	// OVN may install a network's first port before it has the flows of the patch port, without which no lease would come.
	poll.Eventually(t, poll.True("a DISCOVER on the physical network", func() bool { return discovers() > 0 }))
	link := w.openStationIn(w.Lab.NetnsPath(netns), "net1", nil, netip.Addr{})
	thaw := sync.OnceFunc(w.freezeOVS("ovn-controller"))
	defer thaw()
	w.must(w.Lab.DHCP.Start(t.Context()))

	requests := 0
	poll.Eventually(t, func() error {
		if len(added) > 0 {
			t.Fatalf("the ADD has returned while OVN drops the pod's packets; its error is %v", <-added)
		}
		requests += w.countRequestsForGateway(link)
		if requests < 3 {
			return fmt.Errorf("the ADD has asked for the gateway %d times, want it to keep asking", requests)
		}
		return nil
	})
	thaw()
	w.must(<-added)
	w.must(w.checkFirstPacket(netns))
}

// TestAddNeedsAppliedAddress pauses the controller between the ports and the leases of a pod and of a VM that OVN answers. Their ADDs
// must fail. A gateway that is merely silent must let a pod start, with an Event and a finding that ends.
func TestAddNeedsAppliedAddress(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: []string{"--add-timeout", "3m", "--install-timeout", "10s"}})
	w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
	w.attachMember("default", "first", 0, nil) // OVN takes longest for a network's first port.
	w.must(w.Lab.DHCP.Stop())
	pod, netns := w.newPod("web", 0)
	machine := w.machineOnLAN("vm1")
	calls := []site.Call{w.Attach("ADD", pod, w.lan, netns), w.prepareSandbox(machine, w.putLauncher(machine, 0), 0).call}
	results := make(chan error, len(calls))
	for _, call := range calls {
		go func() {
			_, err := w.CNI(t.Context(), 0, call)
			results <- err
		}()
		poll.Eventually(t, poll.True("OVN to install the port", func() bool {
			return w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:sandbox="+call.ContainerID, "external_ids:ovn-installed=true") != ""
		}))
	}
	w.must(w.SignalController(0, syscall.SIGSTOP))
	resume := sync.OnceFunc(func() { w.must(w.SignalController(0, syscall.SIGCONT)) })
	defer resume()
	w.must(w.Lab.DHCP.Start(t.Context()))
	for range calls {
		err, _ := errors.AsType[*types.Error](<-results)
		if err == nil || err.Code != types.ErrTryAgainLater || !strings.Contains(err.Msg, "OVN does not let the pod use address") {
			t.Fatalf("without the controller, an ADD has the error %v", err)
		}
	}
	w.waitForPodEvent(pod, podevent.PortOutOfDate, "ovn-northd")
	resume()
	for _, call := range calls {
		w.callCNI(0, call)
	}
	w.must(w.checkFirstPacket(netns))
	w.assertNoEvent(pod, podevent.AddressUnconfirmed)
	w.testSilentGateway()
}

func (w *world) testSilentGateway() {
	w.runInPhys("nft 'table arp mute { chain c { type filter hook output priority 0; policy drop; }; }'")
	pod, netns := w.newPod("unheard", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
	w.waitForPodEvent(pod, podevent.AddressUnconfirmed, w.Lab.Phys.Gateway.String())
	isUnconfirmed := func() bool {
		return slices.ContainsFunc(w.statusByPod(0)[pod.Name].Findings, func(f finding.Finding) bool { return f.Reason == podevent.AddressUnconfirmed })
	}
	poll.Eventually(w.t, poll.True("the finding", isUnconfirmed))
	w.runInPhys("nft delete table arp mute")
	w.waitForPing(netns, w.Lab.Phys.Gateway.String())
	poll.Eventually(w.t, poll.True("the end of the finding", func() bool { return !isUnconfirmed() }))
}

// countRequestsForGateway reads the frames that a station has captured so far. It returns how many of them are ARP
// requests for the gateway from an address, as opposed to probes from 0.0.0.0.
func (w *world) countRequestsForGateway(s *station) (requests int) {
	w.t.Helper()
	arpRequest := []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1} // from the EtherType to the operation
	for {
		frame := w.receive(s, time.Now().Add(10*time.Millisecond))
		if frame == nil {
			return requests
		}
		if len(frame) < 42 || !bytes.HasPrefix(frame[12:], arpRequest) {
			continue
		}
		sender, target := netip.AddrFrom4([4]byte(frame[28:32])), netip.AddrFrom4([4]byte(frame[38:42]))
		if !sender.IsUnspecified() && target == w.Lab.Phys.Gateway {
			requests++
		}
	}
}
