//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestManyDelsAtOnce makes the same DEL 50 times at once. The lease must be released exactly once.
func TestManyDelsAtOnce(t *testing.T) {
	testenv.Declare(t, testenv.Race)
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	call.Command = "DEL"
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() {
			if _, err := w.CNI(t.Context(), 0, call); err != nil {
				t.Errorf("DEL: %v", err)
			}
		})
	}
	wg.Wait()
	w.waitForCleanup(0, before)
	w.waitForNoLease(pod)
	if n := strings.Count(w.Lab.DHCP.Log(), "DHCPRELEASE"); n < 1 || n > releaseTries {
		t.Errorf("the lease was released %d times", n)
	}
}

// TestDelDuringAdd makes a DEL at various moments of an ADD. Nothing of the ADD may be left.
func TestDelDuringAdd(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	for i := range 8 {
		pod, netns := w.newPod(fmt.Sprintf("web%d", i), 0)
		call := w.Attach("ADD", pod, w.lan, netns)
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := w.CNI(t.Context(), 0, call) // may succeed or fail
			t.Logf("ADD %d: %v", i, err)
		})
		del := call
		del.Command = "DEL"
		time.Sleep(time.Duration(i) * 20 * time.Millisecond) // the moment is what the test varies
		w.callCNI(0, del)
		wg.Wait()
		w.callCNI(0, del) // in case the ADD began after the first DEL
		w.must(w.Delete("pod", pod.Namespace, pod.Name))
		w.waitForCleanup(0, before)
		w.waitForNoLease(pod)
	}
}

// TestForeignLink has a foreign interface with the name that the attachment's host interface would get. The ADD
// must choose another name, and the DEL must not touch the foreign interface.
func TestForeignLink(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	out, err := w.Lab.Nodes[0].Command(t.Context(), "ip", "link", "add", "sandbox-web_0", "type", "veth", "peer", "name", "foreign").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	if got := w.callCNI(0, call).Interfaces[0].Name; got != "sandbox-web_1" {
		t.Errorf("host interface %s", got)
	}
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "web"))
	w.waitForCleanup(0, before)
}

// TestCollidingNADs has two NADs whose logical ports would have the same name. The second ADD must fail.
func TestCollidingNADs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	first, second := w.lan, w.lan
	first.Name, second.Name = "a-b", "a.b"
	w.must(w.PutNetwork(first))
	pod, netns := w.newPod("web", 0)
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "a-b, a.b"}
	w.must(w.PutPod(pod))
	addr := w.callCNI(0, w.Attach("ADD", pod, first, netns)).IPs[0].Address.IP
	w.must(w.PutNetwork(second))
	call := w.Attach("ADD", pod, second, netns)
	call.IfName = "net2"
	w.assertCallFails(0, call, 999, "default/a-b", "default/a.b")
	if got := w.nbctl("lsp-get-addresses", "default.a.b_default_web"); !strings.HasSuffix(got, " "+addr.String()) {
		t.Errorf("addresses of the first port: %q", got)
	}
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
}

// TestStatusOfConfigurations checks that STATUS accepts a valid configuration, and refuses invalid ones.
func TestStatusOfConfigurations(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"cniVersion": "1.1.0"})
	w.waitForStatusOK(w.confWith(nil))
	w.assertCallFails(0, site.Call{Command: "STATUS", Config: w.confWith(map[string]any{"physicalNetworkName": "elsewhere"})}, 50, "elsewhere")
	w.assertCallFails(0, site.Call{Command: "STATUS", Config: w.confWith(map[string]any{"mtu": 5})}, 7, "mtu")
}

// TestCheck changes one property of an attachment at a time. CHECK must fail, and say which one it is,
// what was expected and what was found.
func TestCheck(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-option=121,10.77.0.0/16,10.1.192.9"}}})
	w.lan = w.lanWith(map[string]any{"cniVersion": "1.1.0"})
	pod, netns := w.newPod("web", 0)
	add := w.Attach("ADD", pod, w.lan, netns)
	result := w.callCNI(0, add)
	check := add
	check.Command, check.Config = "CHECK", w.confWith(map[string]any{"prevResult": result})
	host, mac, addr := result.Interfaces[0].Name, result.Interfaces[1].Mac, result.IPs[0].Address.String()
	inPod := func(commands ...string) func() {
		return func() {
			for _, args := range commands {
				w.runIn(netns, "ip", strings.Fields(args)...)
			}
		}
	}
	vsctl := func(args ...string) func() { return func() { w.vsctl(0, args...) } }
	w.addRivalPort("default.lan_default_web")
	const route = "10.77.0.0/16 via 10.1.192.9"
	for _, test := range []struct {
		change, back func()
		want         string
	}{
		{func() { w.runOnNode(0, "ip", "link", "set", host, "down") }, func() { w.runOnNode(0, "ip", "link", "set", host, "up") }, host + " on the node: expected up, found down"},
		{inPod("link set net1 down"), inPod("link set net1 up", "route add "+route), "interface net1 in " + add.Netns + ": expected up, found down"},
		{inPod("link set net1 address 02:00:00:00:00:99"), inPod("link set net1 address " + mac), "MAC address of interface net1: expected " + mac + ", found 02:00:00:00:00:99"},
		{inPod("link set net1 mtu 1400"), inPod("link set net1 mtu 1500"), "MTU of interface net1: expected 1500, found 1400"},
		{inPod("addr flush dev net1"), inPod("addr add "+addr+" dev net1", "route add "+route), "address of interface net1: expected " + addr + ", found none"},
		{inPod("route del " + route), inPod("route add " + route), "route of interface net1: expected " + route + ", found "},
		{vsctl("set", "Interface", host, "external_ids:iface-id=other"), vsctl("set", "Interface", host, "external_ids:iface-id=default.lan_default_web"), "external_ids:iface-id of port " + host + " of br-int: expected default.lan_default_web, found other"},
		{vsctl("remove", "Interface", host, "external_ids", "sandbox"), vsctl("set", "Interface", host, "external_ids:sandbox="+netns), "external_ids:sandbox of port " + host + " of br-int: expected " + netns + ", found none"},
		{vsctl("del-port", host), nil, "port " + host + " of br-int: expected one, found none"},
		{inPod("link del net1"), nil, host + " on the node: expected up, found none"},
	} {
		test.change()
		w.eventually(func() string { // the daemon learns of a change in Open vSwitch a moment later
			_, err := w.CNI(t.Context(), 0, check)
			if e, ok := errors.AsType[*types.Error](err); !ok || e.Code != types.ErrInternal || !strings.Contains(e.Error(), test.want) {
				return fmt.Sprintf("CHECK returns %v, want code %d and %q", err, types.ErrInternal, test.want)
			}
			return ""
		})
		if test.back == nil {
			continue
		}
		test.back()
		w.eventually(func() string {
			if _, err := w.CNI(t.Context(), 0, check); err != nil {
				return fmt.Sprintf("after %q was put right: %v", test.want, err)
			}
			return ""
		})
	}
	add.Command = "DEL"
	w.callCNI(0, add)
	w.assertCallFails(0, check, 3, "net1")
}

// TestGC names one attachment as valid. GC must remove all others of the network, even one that has no record,
// and must not touch those of another network.
func TestGC(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"cniVersion": "1.1.0"})
	other := w.lanWith(map[string]any{"name": "other"})
	other.Name = "other"
	w.must(w.PutNetwork(other))
	before := w.snapshot(0)
	lost, lostNetns := w.newPod("lost", 0)
	w.callCNI(0, w.Attach("ADD", lost, w.lan, lostNetns))
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(os.RemoveAll(filepath.Join(w.StateDir(0), "attachments")))
	w.must(w.StartNode(t.Context(), 0))
	valid, validNetns := w.newPod("valid", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", valid, w.lan, validNetns)))
	stale, staleNetns := w.newPod("stale", 0)
	w.callCNI(0, w.Attach("ADD", stale, w.lan, staleNetns))
	elsewhere, elsewhereNetns := w.newPod("elsewhere", 0)
	w.callCNI(0, w.Attach("ADD", elsewhere, other, elsewhereNetns))

	w.assertCallFails(0, site.Call{Command: "GC", Config: w.confWith(nil)}, 7, "cni.dev/valid-attachments")
	gc := func(network site.Network, valid ...string) {
		list := []map[string]any{}
		for _, netns := range valid {
			list = append(list, map[string]any{"containerID": netns, "ifname": "net1"})
		}
		network.Config = maps.Clone(network.Config)
		network.Config["cni.dev/valid-attachments"] = list
		w.callCNI(0, site.Call{Command: "GC", Config: network.Conf()})
	}
	// OVN-Kubernetes' management ports have a network but no sandbox, like tunnels. GC must not remove them.
	w.vsctl(0, "add-port", "br-int", "mp1", "--", "set", "Interface", "mp1", "type=internal", "external_ids:k8s.ovn.org/network=lan")
	gc(w.lan, validNetns)
	if ports := w.vsctl(0, "list-ports", "br-int"); !strings.Contains(ports, "mp1") || !strings.Contains(ports, "patch-") {
		t.Errorf("ports that are no sandbox's are gone, there are %s", ports)
	}
	w.vsctl(0, "del-port", "mp1")
	w.eventually(func() string { // an attachment's record stays until its lease has been given back
		return cmp.Diff([]string{elsewhereNetns + ":net1", validNetns + ":net1"}, w.records("attachments"))
	})
	if ports := w.vsctl(0, "list-ports", "br-int"); strings.Contains(ports, "sandbox-lost") || strings.Contains(ports, "sandbox-stale") {
		t.Errorf("ports are left: %s", ports)
	}
	w.waitForNoLease(stale)
	w.waitForPodAddress(valid, validNetns, addr)
	gc(w.lan)
	gc(other)
	for _, pod := range []string{"lost", "valid", "stale", "elsewhere"} {
		w.must(w.Delete("pod", "default", pod))
	}
	w.waitForCleanup(0, before)
}

// TestBandwidth checks the Open vSwitch rows that limit a pod's bandwidth. The lab's
// datapath doesn't enforce these limits.
func TestBandwidth(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	pod := w.Pod("default", "web", 0, "u1")
	pod.Annotations = map[string]string{podnet.IngressBandwidthAnnotation: "20M", podnet.EgressBandwidthAnnotation: "10M"}
	w.must(w.PutPod(pod))
	call := w.Attach("ADD", pod, w.lan, w.addNetns("web"))
	host := w.callCNI(0, call).Interfaces[0].Name
	for want, args := range map[string][]string{
		"10000":      {"get", "Interface", host, "ingress_policing_rate"},
		"8000":       {"get", "Interface", host, "ingress_policing_burst"},
		`"20000000"`: {"get", "QoS", w.vsctl(0, "get", "Port", host, "qos"), "other_config:max-rate"},
	} {
		if got := w.vsctl(0, args...); got != want {
			t.Errorf("%v: %s, want %s", args, got, want)
		}
	}
	call.Command = "DEL"
	w.callCNI(0, call)
	if got := w.vsctl(0, "--bare", "--columns=_uuid", "list", "QoS"); got != "" {
		t.Errorf("QoS rows after DEL: %s", got)
	}
	pod.Annotations[podnet.EgressBandwidthAnnotation] = "fast"
	w.must(w.PutPod(pod))
	call.Command = "ADD"
	w.assertCallFails(0, call, 7, podnet.EgressBandwidthAnnotation, "fast")
}

// TestStandalone runs both daemons in one process.
func TestStandalone(t *testing.T) {
	t.Parallel()
	keepSetup(t, "the command standalone is for a host without Kubernetes")
	w := newWorld(t, site.Options{Standalone: true})
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "web"))
	w.waitForCleanup(0, before)
}
