// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
)

// runInPhys runs a shell script in the physical network's namespace.
func (w *world) runInPhys(script string) {
	w.t.Helper()
	w.must(runCommand(w.Lab.InPhys(w.t.Context(), "sh", "-ec", script)))
}

// filterAtSwitch makes the node's switch port drop the frames that match at a hook of the nftables family bridge.
func (h worldNode) filterAtSwitch(hook, match string) (undo func()) {
	h.t.Helper()
	if h.Lab.HasFabric() {
		return h.filterAtLeaf(map[string]string{"prerouting": "ingress", "postrouting": "egress"}[hook], match)
	}
	port := "iifname"
	if hook == "postrouting" {
		port = "oifname"
	}
	table := "bridge " + h.name() + hook
	h.runInPhys(fmt.Sprintf("nft 'table %s { chain c { type filter hook %s priority 0; %s %s %s drop; }; }'", table, hook, port, h.name(), match))
	return func() { h.runInPhys("nft delete table " + table) }
}

// filterAtLeaf uses a hook of the family netdev, because a leaf's own replies and the requests that it forwards bypass its bridge.
func (h worldNode) filterAtLeaf(hook, match string) (undo func()) {
	h.t.Helper()
	nft := func(command string) { h.must(runCommand(h.Lab.InLeaves(h.t.Context(), "nft", command))) }
	table := "netdev " + h.name() + hook
	nft(fmt.Sprintf("table %s { chain c { type filter hook %s device %s priority -1; %s drop; }; }", table, hook, h.Lab.Nodes[h.node].LeafPort(), match))
	return func() { nft("delete table " + table) }
}

// uplinkMAC returns the only MAC address that a hypervisor would know of a node.
func (h worldNode) uplinkMAC() string {
	return strings.Trim(h.vsctl(h.node, "get", "Interface", "phys0", "mac_in_use"), "\"\n")
}

// filterUnicast imitates a hypervisor without promiscuous mode.
func (h worldNode) filterUnicast() (undo func()) {
	return h.filterAtSwitch("postrouting", "ether daddr & 01:00:00:00:00:00 == 00:00:00:00:00:00 ether daddr != "+h.uplinkMAC())
}

// filterSources imitates a hypervisor that rejects forged transmits.
func (h worldNode) filterSources() (undo func()) {
	return h.filterAtSwitch("prerouting", "ether saddr != "+h.uplinkMAC())
}

// removeVLAN takes a node's switch port out of the broadcast domain, and leaves its link up.
func (h worldNode) removeVLAN() (undo func()) {
	receive := h.filterAtSwitch("prerouting", "")
	send := h.filterAtSwitch("postrouting", "")
	return func() {
		receive()
		send()
	}
}

// addSiteHost connects a host with a static address to the physical network, and returns its network namespace.
func (w *world) addSiteHost(name, mac string, addr netip.Prefix) string {
	w.t.Helper()
	netns := w.addNetns(name)
	w.must(w.Lab.JoinPhys(w.t.Context(), netns, "eth0"))
	w.runIn(netns, "sh", "-ec", fmt.Sprintf("ip link set eth0 address %s up; ip address add %s dev eth0", mac, addr))
	return netns
}

// listAttachments returns what status lists with further arguments.
func (w *world) listAttachments(ctx context.Context, node int, args ...string) ([]status.Attachment, error) {
	out, err := w.Lab.Nodes[node].Command(ctx, w.plainProduct(), append([]string{"status", "-o", "json", w.sourceFlag}, args...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("run status: %w", err)
	}
	var list struct{ Items []status.Attachment }
	err = json.Unmarshal(out, &list)
	return list.Items, err
}

// statusByPod is listAttachments for pods that have one attachment each.
func (w *world) statusByPod(node int, args ...string) map[string]status.Attachment {
	w.t.Helper()
	listed, err := w.listAttachments(w.t.Context(), node, args...)
	w.must(err)
	byPod := map[string]status.Attachment{}
	for _, a := range listed {
		byPod[a.Pod] = a
	}
	return byPod
}

// waitForVerdict waits until status gives all pods a verdict.
func (w *world) waitForVerdict(verdict string, pods ...string) {
	w.t.Helper()
	w.eventually(func() string {
		listed := w.statusByPod(0)
		for _, pod := range pods {
			if listed[pod].Reachability != verdict {
				return fmt.Sprintf("pod %s is not %s: %+v", pod, verdict, listed[pod])
			}
		}
		return ""
	})
}

// nodeSockets returns the flag that names all node daemons, beginning with one.
func (w *world) nodeSockets(first int) string {
	var sockets []string
	for i := range w.Lab.Nodes {
		sockets = append(sockets, w.CNISocket((first+i)%len(w.Lab.Nodes)))
	}
	return "--node-socket=" + strings.Join(sockets, ",")
}

func (w *world) problemsArgs() []string {
	return []string{"status", "--problems", "-o", "wide", w.sourceFlag}
}

func (w *world) traceLANArgs() []string {
	return []string{"trace", "network", "default/lan", w.sourceFlag, "--controller-socket", w.ControllerSocketFor(0, 0), w.nodeSockets(0)}
}
