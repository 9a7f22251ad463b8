// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// flowsTimeout is how long ovs-vswitchd has to list the flows of a physical bridge.
const flowsTimeout = 3 * time.Second

// nodePorts returns the ports on which outside hosts can't reach an attachment of a localnet network, or nil if there
// are none.
func (c *Collector) nodePorts(ctx context.Context, a state.Attachment) *evidence.NodePorts {
	ctx, cancel := context.WithTimeout(ctx, flowsTimeout)
	defer cancel()
	bridge, err := c.vswitch.PhysicalBridge(ctx, a.Segment().PhysicalNetwork)
	if err != nil {
		return nil // the check of the bridge mapping reports it
	}
	diverted, err := c.vswitch.DivertedPorts(ctx, bridge)
	if err != nil {
		return &evidence.NodePorts{Error: err.Error()}
	}
	if len(diverted) == 0 {
		return nil
	}
	var listening []vswitch.TransportPort
	if !a.IsVM() {
		listening, err = listeningPorts(a.Netns)
	}
	found := &evidence.NodePorts{Error: errorText(err)}
	for _, port := range diverted {
		found.Diverted = append(found.Diverted, port.String())
		if slices.Contains(listening, port) {
			found.Listening = append(found.Listening, port.String())
		}
	}
	return found
}

// listeningPorts returns the TCP and UDP ports on which a network namespace accepts packets from other hosts.
func listeningPorts(netns string) (ports []vswitch.TransportPort, err error) {
	err = ns.WithNetNSPath(netns, func(ns.NetNS) error {
		proc, err := procfs.NewFS("/proc/thread-self")
		if err != nil {
			return err
		}
		//lint:ignore SA1019 The replacement needs the kernel module tcp_diag, which a node may lack.
		tcp4, tcp4Err := proc.NetTCP()
		//lint:ignore SA1019 The same holds for IPv6.
		tcp6, tcp6Err := proc.NetTCP6()
		udp4, udp4Err := proc.NetUDP()
		udp6, udp6Err := proc.NetUDP6()
		for _, socket := range append(tcp4, tcp6...) {
			if socket.St == netlink.TCP_LISTEN && !socket.LocalAddr.IsLoopback() {
				ports = append(ports, vswitch.TransportPort{Protocol: "TCP", Number: int(socket.LocalPort)})
			}
		}
		for _, socket := range append(udp4, udp6...) {
			if !socket.LocalAddr.IsLoopback() {
				ports = append(ports, vswitch.TransportPort{Protocol: "UDP", Number: int(socket.LocalPort)})
			}
		}
		if errors.Is(tcp6Err, fs.ErrNotExist) { // the kernel has no IPv6
			return errors.Join(tcp4Err, udp4Err)
		}
		return errors.Join(tcp4Err, tcp6Err, udp4Err, udp6Err)
	})
	if err != nil {
		return nil, fmt.Errorf("list the pod's sockets: %w", err)
	}
	return ports, nil
}
