// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// collectForRemedies adds the facts that only remedies need. It costs nothing for an attachment that needs no grant.
func collectForRemedies(ctx context.Context, from cluster, d daemons, e *evidence.Evidence) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d.pluginType = e.PluginType
	var drops []evidence.Drop
	if e.Node != nil {
		reviewGrants(ctx, d, *e)
		drops = slices.Concat(e.Node.Drops, e.Node.WouldDrop)
	}
	mayGrant := e.Request != nil || slices.ContainsFunc(drops, func(drop evidence.Drop) bool { return drop.Request != nil })
	if mayGrant && d.api != nil {
		// Without the list, the controller and the node's probes still find the nodes on the workload's own VLAN.
		_ = d.api.EachNode(ctx, "", func(node *corev1.Node) { e.ClusterNodes = append(e.ClusterNodes, node) })
	}
	if vm := podnet.VMName(e.Subject); vm != "" && len(drops) > 0 {
		e.LacksVirtualMachine = d.api == nil || d.api.LacksVirtualMachine(ctx, e.Namespace, vm)
	}
	if e.NADOwner == "" && (len(drops) > 0 || e.Node == nil || !e.Node.Address.IsValid()) {
		e.SiblingNADs = siblingNADs(ctx, from, *e)
	}
}

// reviewGrants asks the controller whether it would accept what the grants for dropped frames are for.
func reviewGrants(ctx context.Context, d daemons, e evidence.Evidence) {
	for _, drops := range [][]evidence.Drop{e.Node.Drops, e.Node.WouldDrop} {
		for i, drop := range drops {
			if drop.Request == nil {
				continue
			}
			q := e.Question
			q.Request = drop.Request
			answer, _ := answered[evidence.Controller](d.controller(ctx, e.Subject.Spec.NodeName, q)) // Reviewed says if there is none
			drops[i] = droprules.Reviewed(drop, answer)
		}
	}
}

// siblingNADs returns the value of Evidence.SiblingNADs, as far as the user may list NADs.
func siblingNADs(ctx context.Context, from cluster, e evidence.Evidence) map[string]string {
	own := podnet.NADName(e.NADKey)
	network := nadconfig.Read(own, e.NADConfig, e.PluginType).Declared
	if network.Network == "" {
		return nil
	}
	served := e.PluginType
	if e.Controller != nil && plugintype.Serves(e.Controller.PluginType, served) {
		served = e.Controller.PluginType
	}
	siblings := map[string]string{}
	_ = from.EachNAD(ctx, "", func(nad *unstructured.Unstructured) {
		other := netcheck.DefinitionOf(nad)
		if config := other.Read(served); other.Key() != own && config.Ours && config.Declared.Network == network.Network {
			siblings[other.Key()] = other.Config
		}
	})
	return siblings
}
