// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// auditFinding matches the checks of trace about what Enforce would drop.
var auditFinding = regexp.MustCompile(`warning +audit mode .*with Enforce.*`)

// setPortSecurity applies the grant with the mode of a namespace on a network. more are further fields of its spec.
func (w *world) setPortSecurity(network, namespace, mode string, more ...string) {
	w.t.Helper()
	w.apply(fmt.Sprintf("{apiVersion: ovn-dhcp-ipam.io/v1alpha1, kind: NetworkGrant, metadata: {name: %s-%s}, spec: {network: {name: %[1]s}, namespaces: [%[2]s], %s}}",
		network, namespace, strings.Join(append(more, "portSecurity: "+mode), ", ")))
}

// waitForAuditState waits until status shows one of some states for each attachment of a pod. "" stands for Enforce.
func (w *world) waitForAuditState(pod *corev1.Pod, states ...string) {
	w.t.Helper()
	poll.Within(w.t, waitTimeout+time.Minute, func() error { // the node watches a port for a while before it is ready
		now, err := w.GetPod(pod.Namespace, pod.Name)
		if err != nil {
			return err
		}
		for _, a := range status.Of(now, func(string) bool { return true }, status.Problems{}) {
			if got := cmp.Or(a.Audit, &status.Audit{}); !slices.Contains(states, got.State) {
				return fmt.Errorf("%s has %+v on %s, want one of %q", pod.Name, got, a.Network, states)
			}
		}
		return nil
	})
}

// waitForAuditedPorts waits until so many logical ports of a pod are in audit mode.
func (w *world) waitForAuditedPorts(pod *corev1.Pod, count int) {
	w.t.Helper()
	node := w.nodeOf(pod)
	poll.Eventually(w.t, poll.True("audit mode for the ports of pod "+pod.Name, func() bool {
		ids := w.nbctlOn(node, "--bare", "--columns=external_ids", "find", "Logical_Switch_Port", fmt.Sprintf("options:iface-id-ver=%q", pod.UID))
		return strings.Count(ids, "audited-port-security") == count
	}))
}

// startNestedHost starts a host with a MAC address and a static IP address of its own behind a guest's NIC. It sends nothing unasked.
func (w *world) startNestedHost(g *lab.Guest, mac net.HardwareAddr, addr netip.Prefix) *linuxHost {
	w.t.Helper()
	h := w.newLinuxHost()
	w.runIP(w.Lab.NetnsPath(g.Netns), "link add nested link eth0 address %s netns %s type macvlan mode bridge", mac, h.path)
	w.runIP(h.path, "link set nested up")
	h.useDevice(behavior.FirstNIC, "nested")
	h.addAddress("nested", addr)
	return h
}

// startMultihomedGuest starts a VM with the NICs nic1 and nic2 in one network stack. The second is on the given network.
// Both are down.
func (h worldNode) startMultihomedGuest(name string, second site.Network) (*launcherPod, *linuxHost) {
	h.t.Helper()
	m := h.machineOnLAN(name)
	m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic2", NAD: second.Namespace + "/" + second.Name})
	launcher := h.launch(m, m.Start(h.name()), second)
	guest := h.newLinuxHost()
	for device, nic := range launcher.nics {
		h.runIP(h.Lab.NetnsPath(h.addGuest(nic).Netns), "link set eth0 netns %s name %s", guest.path, device)
	}
	h.must(os.WriteFile(h.udhcpcScriptPath(), []byte(udhcpcScript), 0o755))
	return launcher, guest
}

// bondNICs makes the device bond0 of nic1 and nic2, and returns the function that chooses the active one. If the kernel has no
// bonding driver, a bridge does what that does with its defaults: it has the MAC address of the first NIC, and sends and
// receives only on the active one.
func (w *world) bondNICs(guest *linuxHost, mac net.HardwareAddr) (activate func(device string)) {
	if w.Lab.InNetns(w.t.Context(), guest.netns, "ip", "link", "add", "bond0", "type", "bond", "mode", "active-backup").Run() == nil {
		w.runIP(guest.path, "link set nic1 master bond0\nlink set nic2 master bond0\nlink set bond0 up")
		return func(device string) { w.runIP(guest.path, "link set bond0 type bond active_slave %s", device) }
	}
	w.t.Log("this kernel has no bonding driver, so a bridge stands in for the bond")
	w.runIP(guest.path, "link add bond0 address %s up type bridge mcast_snooping 0", mac)
	return func(device string) {
		w.runIP(guest.path, "link set nic1 down nomaster\nlink set nic2 down nomaster\nlink set %s master bond0 up", device)
	}
}

// auditSockets returns the arguments with which audit reaches all nodes, and the controller of only the first.
func (w *world) auditSockets(socketOf func(node int) string) []string {
	var sockets []string
	for node := range w.Lab.Nodes {
		sockets = append(sockets, socketOf(node))
	}
	return []string{"--node-socket", strings.Join(sockets, ","), "--controller-socket", w.ControllerSocketFor(0, 0)}
}
