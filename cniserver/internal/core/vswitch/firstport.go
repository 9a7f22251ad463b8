// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// When ovn-controller restarts on a node without ports of a network, it keeps the network's patch port for a while. It
// then overlooks the patch port when the first pod is attached. With OVN 25.03 that pod receives nothing. With OVN
// 23.03 its broadcasts go through tunnels to all other nodes, which pass them on to the physical network. The switches
// there then look for the pod behind those nodes. ovn-controller notices the patch port only when it computes all flows
// again.
//
// It does that when a patch port changes. So the first port of a network gets its iface-id late: once ovs-vswitchd
// has opened it, and in one transaction with a change of the patch port. If there is no patch port, ovn-controller
// makes one, and computes all flows again for that reason.
//
// Open vSwitch doesn't show whether ovn-controller has noticed the patch port already. So it also computes all flows
// again for each pod that is attached while its network has no port on the node that is newer than ovn-controller's
// start.
const (
	// idWithheld is the key in external_ids that holds the iface-id of a network's first port on the node, until
	// ovs-vswitchd has opened the port and iface-id itself is set.
	idWithheld = "ovn-dhcp-ipam/iface-id"
	// idFirstPort is set on the patch port. It holds the time at which the network's first port on the node got its iface-id.
	idFirstPort = "ovn-dhcp-ipam/first-port"
	// ovn-controller sets these, in milliseconds: idInstalledAt on an interface, and idStarted on the integration bridge.
	idInstalledAt = "ovn-installed-ts"
	idStarted     = "ovn-startup-ts"
)

// ifaceID returns the name of the logical switch port that an interface has or will have.
func ifaceID(ids map[string]string) string { return cmp.Or(ids[idIface], ids[idWithheld]) }

// patchPortName returns the name of the interface with which ovn-controller joins the integration bridge to a
// network's physical bridge.
func patchPortName(network string) string {
	return "patch-" + integrationBridge + "-to-" + podnet.LocalnetPortName(network)
}

// isFirstPortOfNetwork reports whether ovn-controller may overlook the patch port for a new port. That is so if the patch
// port exists, and this run of ovn-controller has installed no other port of the network. A port from before may
// belong to a pod that is gone: it still has idInstalled, but OVN doesn't bind it.
func isFirstPortOfNetwork(s *ovsdb.Session, bridge *ovs.Bridge, network string) bool {
	return findInterface(s, patchPortName(network)) != nil && len(ovsdb.Select(s, ovs.InterfaceTable, func(i *ovs.Interface) bool {
		return i.ExternalIDs[idNetwork] == network && i.ExternalIDs[idInstalled] == "true" && hasOpenFlowPort(i) &&
			parseMilliseconds(i.ExternalIDs[idInstalledAt]) >= parseMilliseconds(bridge.ExternalIDs[idStarted])
	})) == 0
}

// parseMilliseconds returns a time that ovn-controller has set, or 0 if it has set none.
func parseMilliseconds(text string) int64 {
	ms, _ := strconv.ParseInt(text, 10, 64)
	return ms
}

// hasOpenFlowPort reports whether ovs-vswitchd has opened an interface.
func hasOpenFlowPort(i *ovs.Interface) bool { return i.Ofport != nil && *i.Ofport > 0 }

// setDelayedIfaceID gives a host interface its iface-id if AddPort has withheld it.
func (v *Switch) setDelayedIfaceID(ctx context.Context, name, network string) error {
	var withheld string
	err := v.awaitInterface(ctx, name, func(i *ovs.Interface) bool {
		withheld = i.ExternalIDs[idWithheld]
		return withheld == "" || hasOpenFlowPort(i)
	})
	if err != nil || withheld == "" {
		return err
	}
	s, err := v.session(ctx)
	if err != nil {
		return err
	}
	if err := s.Commit(ctx,
		replaceExternalIDs(name, map[string]string{idIface: withheld}, idWithheld),
		replaceExternalIDs(patchPortName(network), map[string]string{idFirstPort: time.Now().Format(time.RFC3339Nano)}, idFirstPort),
	); err != nil {
		return fmt.Errorf("set external_ids:%s of OVS interface %s: %w", idIface, name, err)
	}
	return nil
}
