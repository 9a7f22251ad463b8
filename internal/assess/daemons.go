// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Daemons is the state of the daemons' pods.
type Daemons struct {
	// Nodes and Controllers have the pods by the node that they serve, "" for all nodes.
	Nodes, Controllers map[string][]DaemonPod
	// IsDeployed says that the controller has a Deployment, though it has no pod.
	IsDeployed bool
	// HasZones says that each node is a zone, which needs a controller of its own.
	HasZones bool
}

// DaemonPod is a pod of one of the daemons.
type DaemonPod struct {
	Name    string // with its namespace
	IsReady bool
	// IsFailing says that the process runs, but fails its readiness probe.
	IsFailing bool
}

// ZoneProblem says what is wrong with the controller of a node's own zone. It returns "" if nothing is, or without zones.
func (d *Daemons) ZoneProblem(node string) string {
	why := d.controllerProblem(node)
	if !d.HasZones || why == "" {
		return ""
	}
	return fmt.Sprintf("zone %s has no working controller, so its ports and policies are not updated: %s", node, why)
}

// MayServe reports whether a node's daemon is ready, or nothing is known about that. d may be nil.
func (d *Daemons) MayServe(node string) bool {
	return d == nil || noneReady(d.Nodes[node], podevent.NodeComponent, node) == ""
}

// EachProblem calls add for each daemon that doesn't serve a node.
func (d *Daemons) EachProblem(node string, add func(reason, observation string)) {
	if why := noneReady(d.Nodes[node], podevent.NodeComponent, node); why != "" {
		add(podevent.NodeDaemonNotReady, why+", so leases may not be renewed")
	}
	if why := d.controllerProblem(node); why != "" {
		add(podevent.ControllerNotReady, cmp.Or(d.ZoneProblem(node), why+", so OVN may not be updated"))
	}
}

// HasEmbeddedController reports whether the installation has no controller of its own.
func (d *Daemons) HasEmbeddedController() bool {
	return len(d.Controllers) == 0 && !d.IsDeployed && !d.HasZones
}

func (d *Daemons) controllerProblem(node string) string {
	if d.HasEmbeddedController() {
		return ""
	}
	pods, ownZone := d.Controllers[node]
	if !ownZone {
		pods = d.Controllers[""]
	}
	for _, p := range pods {
		if p.IsFailing { // a standby is ready even if the leader has no database
			return "pod " + p.Name + " is running but not ready (check its connection to the northbound database)"
		}
	}
	return noneReady(pods, podevent.ControllerComponent, node)
}

// noneReady returns "" if one of a daemon's pods is ready, and otherwise what is wrong.
func noneReady(pods []DaemonPod, app, node string) string {
	if len(pods) == 0 {
		return "no pod of " + app + " serves node " + node
	}
	if slices.ContainsFunc(pods, func(p DaemonPod) bool { return p.IsReady }) {
		return ""
	}
	return "pod " + pods[0].Name + " is not ready"
}
