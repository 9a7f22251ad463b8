//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// newOpenVM starts a site with "learn: all". It has one VM, whose port is open.
func newOpenVM(t *testing.T) (*world, *vm) {
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.must(w.PutNetwork(w.lan))
	v := w.newVM("vm1", 0)
	w.waitForVMAddress(v, podnet.StateOpen, v.addr)
	w.nbctl("--wait=hv", "sync")
	return w, v
}

// claimTime returns the timestamp of the MAC binding of a VM's address, or "" if there is none.
func (w *world) claimTime(v *vm) string {
	out, err := w.Lab.Sbctl(w.t.Context(), "--bare", "--columns=timestamp", "find", "MAC_Binding", "ip="+v.addr.Addr().String())
	w.must(err)
	return strings.TrimSpace(out)
}

// claimOwnAddress has a guest send ARP until the learner has recorded it.
func (w *world) claimOwnAddress(v *vm) {
	stop := w.startStaticAddress(w.addGuest(v), v.addr)
	defer stop()
	w.eventually(func() string {
		if w.claimTime(v) == "" {
			return "no MAC binding"
		}
		return ""
	})
}

// TestSiteLearnerSendsNothing lets a MAC binding age while the controller is down. OVN then probes the
// address from the learner's port, and the physical network must not see that.
func TestSiteLearnerSendsNothing(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, v := newOpenVM(t)
	w.must(w.StopController(0, syscall.SIGTERM))
	w.nbctl("--wait=hv", "set", "Logical_Router", podnet.LearnerName("lan"), "options:mac_binding_age_threshold=30")
	// ovn-northd and ovn-controller may have scheduled their next look at the bindings by the previous threshold.
	restartNorthd, err := w.Lab.Kill("central/ovn-northd")
	w.must(err)
	w.must(restartNorthd())
	w.must(w.Lab.Nodes[0].StopController())
	w.must(w.Lab.Nodes[0].StartController())
	w.nbctl("--wait=hv", "sync")
	mac := w.nbctl("--bare", "--columns=mac", "list", "Logical_Router_Port", podnet.LearnerPortName("lan"))

	file, err := os.Create(filepath.Join(t.TempDir(), "frames"))
	w.must(err)
	defer file.Close()
	tcpdump := w.Lab.InPhys(t.Context(), "tcpdump", "-nel", "--immediate-mode", "-i", w.Lab.Phys.Bridge, "ether src "+mac)
	tcpdump.Stdout = file
	tcpdump.Stderr = file
	w.must(tcpdump.Start())
	t.Cleanup(func() { _ = tcpdump.Wait() }) // the context has killed it
	captured := func() string {
		data, err := os.ReadFile(file.Name())
		w.must(err)
		return string(data)
	}
	w.eventually(func() string {
		if out := captured(); !strings.Contains(out, "listening on") {
			return "tcpdump has not started: " + out
		}
		return ""
	})

	w.claimOwnAddress(v)
	w.eventually(func() string {
		if out := captured(); strings.Contains(out, mac) {
			t.Fatalf("the physical network sees the learner:\n%s", out)
		}
		if w.claimTime(v) != "" {
			return "the MAC binding has not expired"
		}
		return ""
	})
}

// TestSiteClaimKeepsItsTime follows a MAC binding for the five minutes of its life. Timestamps decide which
// claim is the latest, so OVN must not refresh it.
func TestSiteClaimKeepsItsTime(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, v := newOpenVM(t)
	w.claimOwnAddress(v)
	first := w.claimTime(v)
	poll.Within(t, 5*time.Minute+waitTimeout, poll.True("the MAC binding to expire", func() bool {
		got := w.claimTime(v)
		if got != "" && got != first {
			t.Fatalf("the timestamp has changed from %s to %s", first, got)
		}
		return got == ""
	}))
}

// TestSiteUnconfirmedAddress checks that only the guest answers ARP for the address of an open port. The
// server may have given that address to another host.
func TestSiteUnconfirmedAddress(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, v := newOpenVM(t)
	pod, netns := w.newPod("neighbor", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
	answered := func() (host, pod bool) {
		target := v.addr.Addr().String()
		hostErr := w.Lab.InPhys(t.Context(), "busybox", "arping", "-f", "-w3", "-I", w.Lab.Phys.Bridge, target).Run()
		podErr := w.Lab.InNetns(t.Context(), netns, "busybox", "arping", "-f", "-w3", "-I", "net1", target).Run()
		return hostErr == nil, podErr == nil
	}
	if host, pod := answered(); host || pod {
		t.Errorf("without a guest, a host gets an answer: %v, a pod: %v", host, pod)
	}
	w.restartDHCPClient(w.addGuest(v), 1)
	w.eventually(func() string {
		if host, pod := answered(); !host || !pod {
			return "ARP for the running guest is not answered"
		}
		return ""
	})
}

// TestSiteDHCPIsUntracked renews leases just after conntrack's 30 seconds for UDP, on a network with a policy.
// The userspace datapath of Open vSwitch 3.1.0 aborts if a packet finds an expired connection.
func TestSiteDHCPIsUntracked(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-option=option:T1,33"}}})
	w.apply(policyYAML("p", "{podSelector: {}, policyTypes: [Ingress]}"))
	isolated := w.attachMember("default", "isolated", 0, nil)
	other := w.attachMember("other", "other", 0, nil)
	for _, m := range []*member{isolated, other} {
		w.waitForServerLog("DHCPACK(br0) "+m.addr.String(), 3)
	}
	out, err := w.Lab.Nodes[0].Command(t.Context(), "ovs-appctl", "dpctl/dump-conntrack").CombinedOutput()
	if err != nil || strings.Contains(string(out), "port=67") {
		t.Errorf("connections: %v: %s", err, out)
	}
	w.waitForTraffic("deny", map[string]*station{"isolated": isolated.station, "other": other.station}, map[string]bool{
		"other>isolated tcp/80": false,
		"isolated>other tcp/80": true,
	})
}
