//go:build interop

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// OVN-Kubernetes' own DHCP network, which testdata/campus.yaml declares.
const (
	campusNAD     = "default/campus"
	campusNetwork = "cluster_udn_campus"
)

func campusPort(pod string) string { return podnet.PortName(campusNAD, "default", pod) }

// ovnkubeNode imitates what ovnkube-node does in the ADD of a plain pod on a DHCP network, by its source at c192e876.
// The CNI plugin dhcp and its daemon are real, and so is the webhook that checks the annotation.
type ovnkubeNode struct {
	*cluster
	plugin string
	// addrs has the address of each pod that it has attached.
	addrs map[string]string
}

// startCampus creates the network campus, and starts the CNI dhcp daemon for it.
func (c *cluster) startCampus() *ovnkubeNode {
	c.kubectl("apply", "-f", "testdata/campus.yaml")
	c.awaitText(func() string { return c.nbctl("ls-list") }, podnet.SwitchName(campusNetwork))
	n := &ovnkubeNode{cluster: c, plugin: kube.Tool(c.t, "dhcp"), addrs: map[string]string{}}
	node := c.Lab.Nodes[0]
	// The timeout is that of one try.
	c.start("dhcp", node.Command(c.t.Context(), n.plugin, "daemon", "-timeout", "2s"))
	c.eventually(func() error {
		_, err := os.Stat(filepath.Join(node.Dir, "cni", "dhcp.sock"))
		return err
	})
	return n
}

// add gives a pod the interface net2 on campus, and returns when the pod reaches the gateway by it.
func (n *ovnkubeNode) add(pod *corev1.Pod) {
	n.t.Helper()
	mac := fmt.Sprintf("0a:11:22:33:44:%02x", len(n.addrs))
	entry := map[string]any{"mac_address": mac, "role": "secondary", "ipam_mode": "dhcp"}
	n.writeEntry(pod, entry)
	n.plug(pod, mac)
	prefix := n.lease(pod)
	addr := prefix.Addr().String()
	// Our network is on the same subnet. So each interface needs routes of its own, and may answer only for itself.
	n.inPod(pod, "sysctl", "-w", "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
	n.inPod(pod, "ip", "addr", "add", prefix.String(), "dev", "net2", "noprefixroute")
	n.inPod(pod, "ip", "route", "add", prefix.Masked().String(), "dev", "net2", "table", "2")
	n.inPod(pod, "ip", "rule", "add", "from", addr, "table", "2")
	entry["ip_addresses"] = []string{prefix.String()}
	n.writeEntry(pod, entry)
	n.addrs[pod.Name] = addr
	n.awaitText(func() string { return n.portColumn(campusPort(pod.Name), "port_security") }, addr)
	n.eventually(func() error { return n.pingOnCampus(pod.Name, n.Lab.Phys.Gateway.String()) })
}

func (n *ovnkubeNode) plug(pod *corev1.Pod, mac string) {
	n.t.Helper()
	node := n.Lab.Nodes[0]
	veth := "k-" + pod.Name
	n.output(node.Command(n.t.Context(), "ip", "link", "add", veth, "up", "type", "veth",
		"peer", "name", "net2", "address", mac, "netns", n.Lab.NetnsPath(pod.Name)))
	n.inPod(pod, "ip", "link", "set", "net2", "up")
	n.inPod(pod, "ethtool", "-K", "net2", "tx", "off") // for the lab's userspace datapath
	_, err := node.Vsctl(n.t.Context(), "add-port", "br-int", veth, "--", "set", "Interface", veth,
		"external_ids:attached_mac="+mac,
		"external_ids:iface-id="+campusPort(pod.Name),
		"external_ids:iface-id-ver="+string(pod.UID),
		"external_ids:sandbox="+pod.Name,
		"external_ids:k8s.ovn.org/network="+campusNetwork,
		"external_ids:k8s.ovn.org/nad="+campusNAD)
	n.must(err)
	n.eventually(func() error {
		_, err := node.Vsctl(n.t.Context(), "get", "Interface", veth, "external_ids:ovn-installed")
		return err
	})
}

func (n *ovnkubeNode) lease(pod *corev1.Pod) netip.Prefix {
	n.t.Helper()
	cmd := n.Lab.Nodes[0].Command(n.t.Context(), n.plugin)
	cmd.Env = append(cmd.Environ(), "CNI_COMMAND=ADD", "CNI_CONTAINERID="+pod.Name, "CNI_NETNS="+n.Lab.NetnsPath(pod.Name),
		"CNI_IFNAME=net2", "CNI_PATH="+filepath.Dir(n.plugin))
	cmd.Stdin = strings.NewReader(`{"cniVersion": "1.0.0", "name": "campus", "type": "ovn-k8s-cni-overlay", "ipam": {"type": "dhcp"}}`)
	var result struct {
		IPs [1]struct{ Address netip.Prefix }
	}
	n.must(json.Unmarshal(n.output(cmd), &result))
	return result.IPs[0].Address
}

// writeEntry sets the entry of campus. OVN-Kubernetes has written its other entries by then.
func (n *ovnkubeNode) writeEntry(pod *corev1.Pod, entry map[string]any) {
	n.t.Helper()
	now, err := n.GetPod(pod.Namespace, pod.Name)
	n.must(err)
	var entries map[string]any
	n.must(json.Unmarshal([]byte(now.Annotations[podnet.Annotation]), &entries))
	entries[campusNAD] = entry
	value, err := json.Marshal(entries)
	n.must(err)
	patch := fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, podnet.Annotation, value)
	n.output(exec.CommandContext(n.t.Context(), "kubectl", "--kubeconfig", n.theirs.NodeKubeconfig(),
		"patch", "pod", pod.Name, "--subresource=status", "--type=merge", "--patch", patch))
}

func (n *ovnkubeNode) inPod(pod *corev1.Pod, program string, args ...string) {
	n.t.Helper()
	n.output(n.Lab.InNetns(n.t.Context(), pod.Name, program, args...))
}

func (n *ovnkubeNode) output(cmd *exec.Cmd) []byte {
	n.t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s: %v: %s", cmd, err, out)
	}
	return out
}

func (n *ovnkubeNode) pingOnCampus(from, to string) error {
	return n.ping(from, to, "-I", n.addrs[from])
}

// checkCampusPolicy checks that web alone reaches db on campus.
func (n *ovnkubeNode) checkCampusPolicy() {
	n.t.Helper()
	n.eventually(func() error { return n.pingOnCampus("web", n.addrs["db"]) })
	n.eventually(func() error { return n.pingOnCampus("other", n.addrs["web"]) })
	if n.pingOnCampus("other", n.addrs["db"]) == nil {
		n.t.Error("pod other reaches db on campus against the policy")
	}
}

// isolateDB applies the policy and the QoS. That has to wait until db has its lease, since OVN-Kubernetes lets no
// DHCP reply through to an isolated pod.
func (n *ovnkubeNode) isolateDB() {
	n.t.Helper()
	n.kubectl("apply", "-f", "testdata/campus-policy.yaml")
	n.eventually(func() error {
		if n.pingOnCampus("other", n.addrs["db"]) == nil {
			return fmt.Errorf("the policy doesn't isolate db on %s yet", campusNAD)
		}
		return nil
	})
}
