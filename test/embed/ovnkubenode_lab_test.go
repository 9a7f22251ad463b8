// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/nclient4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

const (
	podNetworks = "k8s.ovn.org/pod-networks"
	podMAC      = "0a:11:22:33:44:55"
)

// ovnkubeNode imitates the CNI server of OVN-Kubernetes (c192e876) for a pod on a DHCP network: cmdAdd and
// cmdDel in pkg/cni/cni.go, ConfigureOVS, and dhcp_linux.go. The CNI plugin dhcp and its daemon are real.
type ovnkubeNode struct {
	*cluster
	node   *lab.Node
	plugin string
	daemon *lab.Process
}

// sandbox is a pod's network namespace. id also names the host's end of its veth pair.
type sandbox struct {
	pod *corev1.Pod
	id  string
}

func (s sandbox) logicalPort() string { return "default.lan_default_" + s.pod.Name }

func startOVNKubeNode(c *cluster) *ovnkubeNode {
	n := &ovnkubeNode{cluster: c, node: c.lab.Nodes[0], plugin: kube.Tool(c.t, "dhcp")}
	var err error
	// The timeout is that of one try.
	n.daemon, err = lab.StartProcess(n.node.Command(c.t.Context(), n.plugin, "daemon", "-timeout", "2s"), filepath.Join(c.t.TempDir(), "dhcp.log"))
	c.must(err)
	c.t.Cleanup(func() {
		<-n.daemon.Ended
		c.t.Logf("the dhcp daemon's log:\n%s", n.daemonLog())
	})
	await(c.t, "error of a connection to the daemon", nil, func() error {
		conn, err := net.Dial("unix", filepath.Join(n.node.Dir, "cni", "dhcp.sock"))
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return n
}

func (n *ovnkubeNode) daemonLog() string {
	log, err := os.ReadFile(n.daemon.Log)
	n.must(err)
	return string(log)
}

func (n *ovnkubeNode) add(s sandbox) netip.Addr {
	n.plug(s)
	return n.lease(s)
}

// plug is the first half of an ADD. It leaves only the MAC address in the entry, also in that of an earlier sandbox.
func (n *ovnkubeNode) plug(s sandbox) {
	ctx := n.t.Context()
	netns, err := n.lab.AddNetns(s.id)
	n.must(err)
	mac := n.chooseMAC(s.pod)
	n.writeEntry(s.pod, mac, `"ip_addresses":null`)
	n.run(n.node.Command(ctx, "ip", "link", "add", s.id, "up", "type", "veth", "peer", "name", "net1", "address", mac, "netns", netns))
	n.run(n.lab.InNetns(ctx, s.id, "ip", "link", "set", "net1", "up"))
	n.run(n.lab.InNetns(ctx, s.id, "ethtool", "-K", "net1", "tx", "off")) // for the lab's userspace datapath
	n.vsctl("add-port", "br-int", s.id, "--", "set", "Interface", s.id,
		"external_ids:attached_mac="+mac,
		"external_ids:iface-id="+s.logicalPort(),
		"external_ids:iface-id-ver="+string(s.pod.UID),
		"external_ids:sandbox="+s.id,
		"external_ids:k8s.ovn.org/network=lan",
		"external_ids:k8s.ovn.org/nad=default/lan")
	await(n.t, "ovn-installed", `"true"`, func() string {
		return n.vsctl("--if-exists", "get", "Interface", s.id, "external_ids:ovn-installed")
	})
}

// lease is the second half of an ADD.
func (n *ovnkubeNode) lease(s sandbox) netip.Addr {
	var result struct {
		IPs [1]struct {
			Address netip.Prefix
			Gateway netip.Addr
		}
	}
	n.must(json.Unmarshal(n.callPlugin("ADD", s), &result))
	ip := result.IPs[0]
	n.run(n.lab.InNetns(n.t.Context(), s.id, "ip", "addr", "add", ip.Address.String(), "dev", "net1"))
	n.writeLease(s.pod, ip.Address, ip.Gateway)
	return ip.Address.Addr()
}

// discover is the second half of the ADD of a virtual machine's pod, also of a migration's target. Like
// acquireDHCPLease, it makes one exchange through the pod's interface, and only reports the result.
func (n *ovnkubeNode) discover(s sandbox) (addr netip.Prefix, gateway netip.Addr) {
	n.t.Helper()
	var client *nclient4.Client
	n.must(ns.WithNetNSPath(n.lab.NetnsPath(s.id), func(ns.NetNS) (err error) {
		client, err = nclient4.New("net1", nclient4.WithTimeout(10*time.Second), nclient4.WithRetry(2))
		return err
	}))
	defer client.Close()
	id := dhcpv4.OptClientIdentifier(append([]byte{1}, client.InterfaceAddr()...))
	lease, err := client.Request(n.t.Context(), dhcpv4.WithOption(id))
	n.must(err)
	leased := net.IPNet{IP: lease.ACK.YourIPAddr, Mask: lease.ACK.SubnetMask()}
	addr, err = netip.ParsePrefix(leased.String())
	n.must(err)
	if routers := lease.ACK.Router(); len(routers) > 0 {
		gateway, _ = netip.AddrFromSlice(routers[0].To4())
	}
	n.writeLease(s.pod, addr, gateway)
	return addr, gateway
}

// chooseMAC follows allocateDHCPMACAnnotation: the entry's address comes first, then the requested one, then a random
// one. Plain pods get podMAC in place of a random address.
func (n *ovnkubeNode) chooseMAC(pod *corev1.Pod) string {
	nics := kubevirt.Attachments(pod)
	if len(nics) == 0 {
		return podMAC
	}
	random := sha256.Sum256([]byte(pod.UID))
	return cmp.Or(n.annotatedMAC(pod), nics[0].MAC, append(net.HardwareAddr{2}, random[:5]...).String())
}

// annotatedMAC returns the MAC address that a pod's entry has now, or "" if there is no entry.
func (c *cluster) annotatedMAC(pod *corev1.Pod) string {
	pod, err := c.api.Client.CoreV1().Pods(pod.Namespace).Get(c.t.Context(), pod.Name, metav1.GetOptions{})
	c.must(err)
	var entries map[string]struct {
		MAC string `json:"mac_address"`
	}
	c.must(json.Unmarshal([]byte(cmp.Or(pod.Annotations[podNetworks], "{}")), &entries))
	return entries["default/lan"].MAC
}

func (n *ovnkubeNode) writeLease(pod *corev1.Pod, addr netip.Prefix, gateway netip.Addr) {
	addresses := fmt.Sprintf(`"ip_addresses":[%[1]q],"ip_address":%[1]q,"gateway_ips":[%[2]q],"gateway_ip":%[2]q`, addr, gateway)
	n.writeEntry(pod, n.annotatedMAC(pod), addresses)
}

// del leaves the entry in the annotation.
func (n *ovnkubeNode) del(s sandbox) {
	n.callPlugin("DEL", s)
	n.run(n.node.Command(n.t.Context(), "ip", "link", "del", s.id))
	n.vsctl("del-port", "br-int", s.id)
	n.must(n.lab.DelNetns(s.id))
}

// writeEntry replaces the entry. Like MarshalPodAnnotation, it drops the fields that OVN-Kubernetes doesn't know.
func (n *ovnkubeNode) writeEntry(pod *corev1.Pod, mac, addresses string) {
	value := fmt.Sprintf(`{"default/lan":{%s,"mac_address":%q,"role":"secondary","ipam_mode":"dhcp"}}`, addresses, mac)
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, podNetworks, value)
	_, err := n.api.Client.CoreV1().Pods(pod.Namespace).Patch(n.t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	n.must(err)
}

func (n *ovnkubeNode) callPlugin(command string, s sandbox) []byte {
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	cmd := n.node.Command(ctx, n.plugin)
	cmd.Env = append(cmd.Environ(), "CNI_COMMAND="+command, "CNI_CONTAINERID="+s.id, "CNI_NETNS="+n.lab.NetnsPath(s.id),
		"CNI_IFNAME=net1", "CNI_PATH="+filepath.Dir(n.plugin))
	cmd.Stdin = strings.NewReader(`{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","ipam":{"type":"dhcp"}}`)
	return n.run(cmd)
}

func (n *ovnkubeNode) vsctl(args ...string) string {
	n.t.Helper()
	out, err := n.node.Vsctl(n.t.Context(), args...)
	n.must(err)
	return strings.TrimSpace(out)
}
