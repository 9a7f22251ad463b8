// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// integrationBridge is the bridge that ovn-controller manages.
const integrationBridge = "br-int"

// Switch is the node's Open vSwitch, reached through its database. It is safe for concurrent use.
type Switch struct {
	cfg ovsdb.Config
	// idRecord is the key of an attachment's record in the external_ids of its interface. It names
	// the plugin, since each plugin has a daemon of its own.
	idRecord string
	// node is the node's name in the API.
	node string
	// logicalPorts has a lock for each iface-id, so that SyncPort can't bring back what an ADD or DEL has just removed.
	logicalPorts keylock.Locks
	// internalPorts are the locks of the internal ports.
	internalPorts keylock.Locks
	nodePortUsers portUserCounts
	// unbound holds the node's own overlay ports that OVN recently failed to install, and unanswered those through
	// which the DHCP server recently didn't answer.
	unbound, unanswered failureCache
	// noNftables logs once that internal ports can't be isolated by nftables.
	noNftables sync.Once
	// removals counts the calls of RemoveSandboxPorts.
	removals atomic.Uint64
	// current holds the current session, if there is one. A goroutine that receives it sends it back at once.
	current chan *ovsdb.Session
}

// New returns a Switch for the database of a node at endpoint. plugin is the CNI plugin's type. Run connects.
func New(endpoint, node, plugin string, with prometheus.Registerer, log *slog.Logger) (*Switch, error) {
	cfg, err := ovsdb.Config{
		Server:     ovsdb.Server{Endpoint: endpoint, Metrics: with, Log: log},
		Dependency: dependency.OVSDatabase,
		Database: ovsdb.MustDatabase(ovs.Schema(),
			ovsdb.Table{Name: ovs.OpenvSwitchTable, Row: &ovs.OpenvSwitch{}, Columns: []string{"external_ids", "other_config"}},
			ovsdb.Table{Name: ovs.BridgeTable, Row: &ovs.Bridge{}, Columns: []string{"name", "datapath_type", "external_ids", "ports"}},
			ovsdb.Table{Name: ovs.PortTable, Row: &ovs.Port{}, Columns: []string{"name", "interfaces", "tag", "qos"}, Keys: portName},
			ovsdb.Table{
				Name: ovs.InterfaceTable, Row: &ovs.Interface{}, Keys: interfaceName,
				Columns: []string{"name", "external_ids", "error", "ofport", "ingress_policing_rate", "ingress_policing_burst"},
			},
			ovsdb.Table{Name: ovs.QoSTable, Row: &ovs.QoS{}, Columns: []string{"external_ids"}},
		),
	}.Checked()
	return &Switch{
		cfg: cfg, node: node, idRecord: "ovn-dhcp-ipam/" + plugin,
		nodePortUsers: portUserCounts{counts: map[string]int{}}, current: make(chan *ovsdb.Session, 1),
	}, err
}

func portName(row any) []string { return []string{row.(*ovs.Port).Name} }

func interfaceName(row any) []string { return []string{row.(*ovs.Interface).Name} }

// Run keeps a session with the database until ctx ends.
func (v *Switch) Run(ctx context.Context) error {
	v.setLeftoverDevicesDown()
	return ovsdb.Run(ctx, v.cfg, func(ctx context.Context, s *ovsdb.Session) error {
		if err := removeInternalPorts(ctx, s); err != nil {
			return err
		}
		v.current <- s
		defer func() { <-v.current }()
		v.removeLeftoverDevices(ctx, s)
		<-ctx.Done()
		return ctx.Err()
	})
}

// session returns the current session, and waits until there is one.
func (v *Switch) session(ctx context.Context) (*ovsdb.Session, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	select {
	case s := <-v.current:
		v.current <- s
		return s, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("no session with the Open vSwitch database %s: %w", v.cfg.Endpoint, ctx.Err())
	}
}

// PhysicalBridge returns the bridge that ovn-bridge-mappings has for a physical network.
func (v *Switch) PhysicalBridge(ctx context.Context, physicalNetwork string) (string, error) {
	s, err := v.session(ctx)
	if err != nil {
		return "", err
	}
	return usableBridge(bridgeMappings(s), physicalNetwork, func(bridge string) error {
		_, err := findBridge(s, bridge)
		return err
	})
}

// usableBridge returns the bridge of a physical network if it passes a check. Its errors begin with the node, because the NAD is
// rarely at fault.
func usableBridge(mappings, physicalNetwork string, check func(bridge string) error) (string, error) {
	bridge, ok := mappedBridge(mappings, physicalNetwork)
	if !ok {
		// Error: this node has no bridge mapping for physicalNetworkName …
		// Remedy: Add the physical network to the node's `ovn-bridge-mappings`, as on the nodes that have it. Correct the NAD's `physicalNetworkName` only if no node has it, because running pods follow that edit.
		return "", fmt.Errorf("this node has no bridge mapping for physicalNetworkName %q: its Open_vSwitch table has external_ids:ovn-bridge-mappings=%q", physicalNetwork, mappings)
	}
	if err := check(bridge); err != nil {
		return "", fmt.Errorf("this node has no bridge for physicalNetworkName %q: external_ids:ovn-bridge-mappings=%q: %w", physicalNetwork, mappings, err)
	}
	return bridge, nil
}

func bridgeMappings(s *ovsdb.Session) string {
	var mappings string
	for _, root := range s.Rows(ovs.OpenvSwitchTable) { // the table has one row
		mappings = root.(*ovs.OpenvSwitch).ExternalIDs["ovn-bridge-mappings"]
	}
	return mappings
}

// mappedBridge returns the bridge of a physical network in ovn-bridge-mappings, a comma-separated
// list of network:bridge.
func mappedBridge(mappings, physicalNetwork string) (bridge string, ok bool) {
	for pair := range strings.SplitSeq(mappings, ",") {
		network, bridge, found := strings.Cut(strings.TrimSpace(pair), ":")
		if found && network == physicalNetwork {
			return bridge, true
		}
	}
	return "", false
}

func findBridge(s *ovsdb.Session, name string) (*ovs.Bridge, error) {
	bridges := ovsdb.Select(s, ovs.BridgeTable, func(b *ovs.Bridge) bool { return b.Name == name })
	if len(bridges) == 0 {
		return nil, fmt.Errorf("bridge %q does not exist", name)
	}
	return bridges[0], nil
}

// IsUserspace reports whether the integration bridge uses the userspace datapath.
func (v *Switch) IsUserspace(ctx context.Context) (bool, error) {
	s, err := v.session(ctx)
	if err != nil {
		return false, err
	}
	bridge, err := findBridge(s, integrationBridge)
	if err != nil {
		return false, err
	}
	return bridge.DatapathType == "netdev", nil
}

// HasKernelDatapath reports whether the integration bridge is a device of the kernel's datapath. It asks the kernel,
// so unlike IsUserspace it doesn't wait for the database.
func HasKernelDatapath() bool {
	link, err := netlink.LinkByName(integrationBridge)
	return err == nil && link.Type() == "openvswitch"
}
