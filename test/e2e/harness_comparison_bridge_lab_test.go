// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"cmp"
	"net"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// linuxBridge is a network without OVN and without the product. Each node is a bridge with a cable to the site's bridge.
type linuxBridge struct{ netnsPath string }

func (w *world) newLinuxBridge() linuxBridge {
	b := linuxBridge{w.newLinuxHost().path}
	w.runIP(b.netnsPath, "link add %s address 02:00:00:00:00:01 up type bridge\naddress add %s dev %[1]s", w.Lab.Phys.Bridge, w.hostPrefix(1))
	for _, node := range w.Lab.Nodes {
		w.runIP(b.netnsPath, `link add br-%s up arp off type bridge mcast_snooping 0
			link add %[1]s up master %[2]s type veth peer name uplink-%[1]s
			link set uplink-%[1]s up master br-%[1]s`, node.Name, w.Lab.Phys.Bridge)
	}
	return b
}

func (b linuxBridge) switchNetns() string { return b.netnsPath }

// A bridge has neither objects nor daemons.
func (linuxBridge) createPod(*world, *corev1.Pod)                    {}
func (linuxBridge) changePod(*world, *corev1.Pod, func(*corev1.Pod)) {}
func (linuxBridge) deletePod(*world, *corev1.Pod)                    {}
func (linuxBridge) stopDaemons(*world)                               {}
func (linuxBridge) startDaemons(*world)                              {}

// attach announces a pod's address, as the CNI plugin bridge does.
func (b linuxBridge) attach(w *world, s *podSandbox, ifname string) net.HardwareAddr {
	vmName := podnet.VMName(s.pod)
	mac := podnet.DeriveMAC("bridge", s.pod.Namespace, cmp.Or(vmName, s.pod.Name), ifname)
	w.plugIntoBridge(b.netnsPath, "br-"+s.pod.Spec.NodeName, s.linuxHost, ifname, mac)
	if vmName != "" {
		return mac
	}
	if s.static.IsValid() {
		s.addAddress(ifname, s.static)
	} else {
		s.lease(ifname, longLease)
	}
	addr, err := s.addressOn(ifname)
	w.must(err)
	s.announce(ifname, addr)
	return mac
}

func (b linuxBridge) detach(w *world, s *podSandbox, ifname string) {
	w.runIP(b.netnsPath, "link delete %s", bridgePortName(s.linuxHost, ifname))
}

func (b linuxBridge) waitForPort(w *world, s *podSandbox, ifname string) {
	w.waitForLink(b.netnsPath, bridgePortName(s.linuxHost, ifname))
}

func (linuxBridge) waitForRemoval(*world, *podSandbox) {}

// forgetStation flushes KubeVirt's bridge in the pod. Unlike a switch, that doesn't learn that a MAC address has moved away.
func (linuxBridge) forgetStation(w *world, s *podSandbox) {
	w.runIP(s.path, "link set %s type bridge fdb_flush", kubevirt.LinksOf(s.interfaces[0]).Bridge)
}

// plugIntoBridge gives a host a device with a cable to a bridge in the network namespace at a path.
func (w *world) plugIntoBridge(netnsPath, bridge string, h *linuxHost, device string, mac net.HardwareAddr) {
	w.runIP(netnsPath, "link add %s up master %s type veth peer name %s address %s netns %s", bridgePortName(h, device), bridge, device, mac, h.path)
	w.runIn(h.netns, "ethtool", "-K", device, "tx", w.Lab.TxOffload())
	w.runIP(h.path, "link set %s up", device)
	w.waitForLink(h.path, device)
	w.waitForLink(netnsPath, bridgePortName(h, device))
}

func bridgePortName(h *linuxHost, device string) string { return h.netns + device[len(device)-4:] }
