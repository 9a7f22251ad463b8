//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	types100 "github.com/containernetworking/cni/pkg/types/100"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// pluginChain is a network configuration that the CNI dhcp daemon serves.
type pluginChain struct {
	name    string
	bridge  bool   // else macvlan
	ipam    string // further fields, as a JSON object
	podName string
	later   []string // configurations of the following plugins
	// ip are commands of ip(8) that change the pod as route-override and similar plugins do.
	ip []string
}

var pluginChains = []pluginChain{
	{name: "macvlan"},
	{name: "bridge", bridge: true},
	{name: "bridge-mac", bridge: true, later: []string{`{"type":"tuning","mac":"02:00:00:00:42:01"}`}},
	{name: "macvlan-mac", later: []string{`{"type":"tuning","mac":"02:00:00:00:42:02","mtu":1300}`, `{"type":"sbr"}`}},
	{name: "long-name", podName: strings.Repeat("n", 73)},
	{name: "free-text", podName: "My pod."},
	{name: "own-options", ipam: `{"provide":[{"option":"55","value":"x"},{"option":"0","value":"x"},{"option":"255","value":"x"}]}`},
	{name: "pad-and-end", ipam: `{"request":[{"option":"routers"},{"option":"0"},{"option":"255"}]}`}, // dnsmasq reads no further than 255
	{name: "skip-default", ipam: `{"request":[{"skipDefault":true}],"priority":0}`},
	{name: "classes", ipam: `{"provide":[{"option":"user-class","value":"a"},{"option":"60","value":"b"}]}`},
	{name: "sbr", bridge: true, later: []string{`{"type":"tuning","mtu":1300}`, `{"type":"sbr"}`}},
	{name: "sbr-hints", later: []string{`{"type":"sbr","addSourceHints":true}`}},
	{name: "sbr-table", later: []string{`{"type":"sbr","table":7}`}, ip: []string{"route add default via 10.1.192.3 table 7"}},
	{name: "routes", ip: []string{"route del default", "route add 192.0.2.0/24 via 10.1.192.3 mtu 1200"}},
	{name: "addresses", ip: []string{"addr add 10.1.192.9/24 dev net1", "addr add 198.51.100.5/24 dev net1"}},
}

// TestSiteDropIn gives the same configurations to the CNI dhcp daemon and to ours. The pods must look the
// same. With ours, they must still do so after they have lost their leases and got other addresses.
func TestSiteDropIn(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	want := map[string]string{}
	t.Run("stock", func(t *testing.T) {
		h := newCNIHost(t, quickRenewal...)
		h.startUpstreamDaemon()
		for name, pod := range h.attachChains() {
			want[name] = h.ipv4Setup(pod.netns, pod.addr)
		}
	})
	t.Run("ours", func(t *testing.T) {
		h := newCNIHost(t, quickRenewal...)
		h.start()
		pods := h.attachChains()
		var reservations string
		next := net.IP{10, 1, 192, 20}
		for name, pod := range pods {
			h.waitForIPv4Setup(pod.netns, pod.addr, want[name])
			next[3]++
			reservations += fmt.Sprintf("%s,%s\n", pod.mac, next)
			pod.addr = slices.Clone(next)
			pods[name] = pod
		}
		h.stop(syscall.SIGKILL)
		h.must(os.WriteFile(h.reserved, []byte(reservations), 0o644))
		h.must(h.Lab.DHCP.Reload())
		h.start()
		// Some pods are without a lease, or half configured, when the daemon is killed again.
		h.waitForServerLog("DHCPNAK", len(pods)/2)
		h.stop(syscall.SIGKILL)
		h.start()
		for name, pod := range pods {
			h.waitForIPv4Setup(pod.netns, pod.addr, want[name])
			h.runIn(pod.netns, "ip", "route", "get", h.Lab.Phys.Gateway.String(), "from", pod.addr.String())
			_, err := h.call("DEL", pod.conf, pod.netns)
			h.must(err)
			h.waitForServerLog(fmt.Sprintf("DHCPRELEASE(%s) %s %s", h.Lab.Phys.Bridge, pod.addr, pod.mac), 1)
		}
		h.assertNoRecords()
	})
}

// TestSiteDropInNewInterface repeats an ADD with a new interface, without a DEL in between.
func TestSiteDropInNewInterface(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	h := newCNIHost(t)
	h.start()
	pod := h.attach(h.conf("macvlan", "eth0", nil), "web")
	h.runIn(pod.netns, "ip", "link", "del", "net1")
	result, err := h.call("ADD", pod.conf, pod.netns)
	h.must(err)
	if h.lease(result.Interfaces[0].Mac) == nil {
		t.Error("the new interface has no lease")
	}
}

// TestSiteChainOnNode has tuning and sbr follow our own plugin. The address is flushed, and then replaced.
func TestSiteChainOnNode(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	reserved := filepath.Join(t.TempDir(), "reserved")
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: append([]string{"--dhcp-hostsfile=" + reserved}, quickRebindingArgs...)}})
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	result := w.callCNI(0, call)
	env := []string{"CNI_COMMAND=ADD", "CNI_PATH=/", "CNI_IFNAME=net1", "CNI_NETNS=" + call.Netns, "CNI_CONTAINERID=" + call.ContainerID}
	for _, text := range []string{`{"type":"tuning","mtu":1300}`, `{"type":"sbr"}`} {
		conf := w.laterConf(text, result)
		data, err := json.Marshal(conf)
		w.must(err)
		_, err = nodeExec{node: w.Lab.Nodes[0]}.ExecPlugin(t.Context(), kube.Tool(t, conf["type"].(string)), data, env)
		w.must(err)
	}
	w.runIn(netns, "ip", "route", "add", "192.0.2.0/24", "via", "10.1.192.3", "table", "100")
	addr := result.IPs[0].Address.IP
	want := w.ipv4Setup(netns, addr)
	w.waitForServerLog("DHCPACK(br0)", strings.Count(w.Lab.DHCP.Log(), "DHCPACK(br0)")+2)
	w.runIn(netns, "ip", "-4", "addr", "flush", "dev", "net1")
	w.waitForIPv4Setup(netns, addr, want)

	w.must(os.WriteFile(reserved, []byte(result.Interfaces[1].Mac+",10.1.192.50\n"), 0o644))
	w.must(w.Lab.DHCP.Reload())
	w.waitForPodEvent(pod, "DHCPLeaseLost", addr.String())
	w.waitForIPv4Setup(netns, net.IP{10, 1, 192, 50}, want)
	w.waitForPing(netns, "-I", "10.1.192.50", w.Lab.Phys.Gateway.String())
}

// startUpstreamDaemon starts the CNI project's daemon.
func (h *cniHost) startUpstreamDaemon() {
	h.daemon = h.Lab.InNetns(context.Background(), "host", h.programPath("dhcp"), "daemon", "-socketpath", h.socket)
	h.daemon.Stdout, h.daemon.Stderr = h.log, h.log
	h.must(h.daemon.Start())
	h.eventually(func() string {
		conn, err := net.Dial("unix", h.socket)
		if err != nil {
			return err.Error()
		}
		h.must(conn.Close())
		return ""
	})
}

// attachChains starts a pod for each of pluginChains, and waits until all have renewed their leases.
func (h *cniHost) attachChains() map[string]leasedPod {
	pods := map[string]leasedPod{}
	acks := map[string]int{}
	for _, chain := range pluginChains {
		pod, err := h.attachChain(chain)
		if err != nil {
			h.t.Errorf("%s: %v", chain.name, err)
			continue
		}
		pods[chain.name] = pod
		acks[chain.name] = h.ackCount(pod.addr)
	}
	for name, pod := range pods {
		h.waitForServerLog(fmt.Sprintf("DHCPACK(%s) %s ", h.Lab.Phys.Bridge, pod.addr), acks[name]+1)
	}
	return pods
}

func (h *cniHost) attachChain(chain pluginChain) (leasedPod, error) {
	pod := leasedPod{conf: h.conf("macvlan", "eth0", nil), netns: h.addNetns(chain.name)}
	if chain.bridge {
		pod.conf = h.conf("bridge", "cni0", nil)
	}
	ipam := pod.conf["ipam"].(map[string]any)
	h.must(json.Unmarshal([]byte(cmp.Or(chain.ipam, "{}")), &ipam))
	add := h.pluginCommand("ADD", pod.conf["type"].(string), pod.conf, pod.netns)
	add.Env = append(add.Env, "CNI_ARGS=IgnoreUnknown=1;K8S_POD_NAME="+cmp.Or(chain.podName, chain.name))
	result, err := runPlugin(add)
	if err != nil {
		return pod, err
	}
	for _, text := range chain.later {
		result, err = h.call("ADD", h.laterConf(text, result), pod.netns)
		h.must(err)
	}
	for _, command := range chain.ip {
		h.runIn(pod.netns, "ip", strings.Fields(command)...)
	}
	pod.addr = result.IPs[0].Address.IP
	pod.mac = strings.Fields(h.runIn(pod.netns, "ip", "-br", "link", "show", "net1"))[2]
	if slices.Contains(h.daemon.Args, h.programPath("dhcp")) {
		return pod, nil // the stock daemon answers no CHECK during a renewal, which takes minutes with a new MAC address
	}
	_, err = runPlugin(h.pluginCommand("CHECK", "dhcp", pod.conf, pod.netns))
	return pod, err
}

// laterConf completes the configuration of a plugin that follows others, as a runtime does.
func (w *world) laterConf(text string, previous *types100.Result) map[string]any {
	conf := map[string]any{"cniVersion": previous.CNIVersion, "name": "lan", "prevResult": previous, "dataDir": w.t.TempDir()}
	w.must(json.Unmarshal([]byte(text), &conf))
	return conf
}
