// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/nclient4"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const branchRange = "ranges: [{addresses: 10.2.0.1-10.2.0.99, subnet: 10.2.0.0/24}]"

// forwardingSite has two hosts on the VLAN "branch", which reach the world's network through a pod.
type forwardingSite struct {
	kubeWorld
	branch site.Network
	// first and second are the hosts' network namespaces.
	first, second string
}

// newForwardingSite takes the port security and further fields of the branch's grant.
func newForwardingSite(t *testing.T, mode string, fields ...string) *forwardingSite {
	s := &forwardingSite{kubeWorld: newKubeWorld(t, site.Options{})}
	s.branch = s.putFurtherNAD("default", "branch", map[string]any{"name": "branch", "vlanID": 20, "ipam": map[string]any{"type": "dhcp", "ipv4": "static"}})
	s.setPortSecurity("branch", "default", mode, append(fields, branchRange)...)
	(&remedyLab{world: s.world}).waitForReadyGrant("branch-default")
	_, s.first = s.startOnBranch(60, map[string]string{podnet.SelectionAnnotation: "branch"})
	_, s.second = s.startOnBranch(61, map[string]string{podnet.SelectionAnnotation: "branch"})
	return s
}

func (s *forwardingSite) startOnBranch(host int, annotations map[string]string) (pod *corev1.Pod, netns string) {
	pod = s.Pod("default", fmt.Sprint("host", host), 0, "")
	pod.Annotations = annotations
	pod.Annotations[selection.StaticAnnotation] = fmt.Sprintf(`{"branch": "10.2.0.%d"}`, host)
	call := s.prepareAdd(pod, s.branch)
	s.callCNI(0, call)
	return pod, call.ContainerID
}

// startRouter starts a pod on both networks, and routes the hosts and the site through it.
func (s *forwardingSite) startRouter(host int, appliance string) *corev1.Pod {
	pod, netns := s.startOnBranch(host, map[string]string{podnet.SelectionAnnotation: "branch,lan", selection.ApplianceAnnotation: appliance})
	_, addr := resultAddresses(s.t, s.callCNI(0, s.AttachAs("ADD", pod, s.lan, netns, "net2")))
	s.runIn(netns, "sh", "-ec", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	s.runIP(s.Lab.PhysNetns(), "route replace 10.2.0.0/24 via %s", addr.Addr())
	for _, sender := range []string{s.first, s.second} {
		s.runIP(s.Lab.NetnsPath(sender), "route replace 10.1.192.0/24 via 10.2.0.%d", host)
	}
	return pod
}

// TestRemedyCoversSecondSender applies what trace says about one forwarded host, first without a grant and then with it.
func TestRemedyCoversSecondSender(t *testing.T) {
	t.Parallel()
	const onlyBranch = `{"branch": true}`
	s := newForwardingSite(t, "Enforce", "privileges: {routedPrefixes: [0.0.0.0/0]}")
	gateway := s.Lab.Phys.Gateway.String()
	router := s.startRouter(1, onlyBranch)
	s.pingInBackground(s.first, gateway)
	_, remedy := s.waitForNamedRemedy(append(s.traceArgs(router, 0), "--network", "lan"), "grant-routed-prefix")
	grant := s.asJSON(remedy.Changes[0].Object)
	if !strings.Contains(grant, `{"routedPrefixes":["10.2.0.0/24"]},"subnets":["10.1.192.0/24"]`) {
		t.Errorf("the grant is %s", grant)
	}
	s.applyGrant(grant)
	s.startRouter(2, printedAnnotation.FindStringSubmatch(remedy.Text)[2])
	s.waitForPing(s.second, gateway)

	const both = `{"branch":true,"default/lan":true}`
	if out := s.waitForReport(0, s.traceArgs(s.startRouter(3, onlyBranch), 0), both); strings.Contains(out, "routedPrefixes:") {
		t.Errorf("trace proposes the grant again:\n%s", out)
	}
	s.must(s.checkNoPingReply(s.second, gateway))
	s.startRouter(4, both)
	s.waitForPing(s.second, gateway)
}

// TestAuditGrantCoversSecondSender audits a router while one host talks to one peer. With Enforce, another pair must work too.
func TestAuditGrantCoversSecondSender(t *testing.T) {
	t.Parallel()
	s := newForwardingSite(t, "Audit")
	s.setPortSecurity("lan", "default", "Audit")
	router := s.startRouter(1, "")
	s.pingInBackground(s.first, s.Lab.Phys.Gateway.String())
	var report auditrules.AuditReport
	poll.Eventually(t, func() error {
		report = s.readAudit("--privileges", router.Name)
		if len(report.Grants) != 2 {
			return fmt.Errorf("want a grant for each network: %+v", report)
		}
		return nil
	})
	t.Log(s.runAudit("--privileges", router.Name))
	s.applyGrant(s.runAudit("--privileges", "-o", "yaml"))
	s.setPortSecurity("lan", "default", "Enforce")
	s.setPortSecurity("branch", "default", "Enforce", branchRange)
	s.waitForAuditedPorts(router, 0)
	s.startRouter(2, report.Workloads[0].Annotations[selection.ApplianceAnnotation])
	s.changePhysAddr("add", s.hostPrefix(9))
	s.waitForPing(s.second, s.hostPrefix(9).Addr().String())
}

// TestRemedyForFurtherLeases has a guest lease addresses under other client identifiers, as a VPN server does for its clients.
func TestRemedyForFurtherLeases(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--no-ping"}}})
	v := w.newVM("vpn", 0)
	g := w.bootGuestOnline(v)
	var client *nclient4.Client
	w.must(ns.WithNetNSPath(w.Lab.NetnsPath(g.Netns), func(ns.NetNS) (err error) {
		client, err = nclient4.New("eth0")
		return err
	}))
	defer client.Close()
	addrs := []netip.Addr{v.addr.Addr()}
	for i := range 3 {
		lease, err := client.Request(t.Context(), dhcpv4.WithBroadcast(true), dhcpv4.WithOption(dhcpv4.OptClientIdentifier(fmt.Append(nil, "RAS ", i))))
		w.must(err)
		addr := netip.MustParseAddr(lease.ACK.YourIPAddr.String())
		w.runIP(w.Lab.NetnsPath(g.Netns), "address add %s dev eth0", addr)
		w.pingInBackground(g.Netns, "-I", addr.String(), w.Lab.Phys.Gateway.String())
		addrs = append(addrs, addr)
	}
	t.Log(w.waitForReport(0, w.traceArgs(v.pod, 0), "if it leases several addresses", "portSecurity: Audit"))
	w.setPortSecurity("lan", "default", "Audit")
	for _, addr := range addrs {
		w.waitForReachable(addr.String())
	}
}
