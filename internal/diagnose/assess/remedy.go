// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// cudnFields is the same for the fields of its spec, which is immutable.
var cudnFields = map[string]string{
	"vlanID":              "spec.network.localnet.vlan",
	"mtu":                 "spec.network.localnet.mtu",
	"physicalNetworkName": "spec.network.localnet.physicalNetworkName",
}

// changeNetwork returns the remedy for a wrong setting of the network. setting is a key of the NAD's
// configuration, such as "vlanID" or "ipam.answer"; "" if it isn't known which.
func (a *attachment) changeNetwork(setting string) string {
	if a.NADOwner == "" {
		return fmt.Sprintf("correct %s in NetworkAttachmentDefinition %s, and in any other that has the same network name", cmp.Or(setting, "spec.config"), podnet.NADName(a.NADKey))
	}
	owner := "ClusterUserDefinedNetwork " + a.NADOwner
	const reverted = " (edits to its NetworkAttachmentDefinition are reverted)"
	if setting == "type" {
		return "set the controller's --plugin-type, which determines the type for " + owner + reverted
	}
	if key, ok := propose.CUDNAnnotations[setting]; ok {
		return "correct annotation " + key + " of " + owner + reverted
	}
	if field, ok := cudnFields[setting]; ok {
		return "delete " + owner + " and the pods that use it, then create it again with the correct " + field + ": its spec.network is immutable" + reverted
	}
	return "correct the ovn-dhcp-ipam/ annotations of " + owner + "; to change its immutable spec.network, delete it and the pods that use it, then create it again" + reverted
}

// mapBridge returns the remedy for a node without a bridge mapping.
func (a *attachment) mapBridge(node, physicalNetwork string) string {
	where := "node " + node
	if a.Subject == nil { // "trace network" prints one remedy for all nodes with the fault.
		where = "the node"
	}
	return fmt.Sprintf("on %s, map it to an existing bridge: ovs-vsctl set Open_vSwitch . external_ids:ovn-bridge-mappings=EXISTING,%s:BRIDGE (replace EXISTING with the node's present mappings, or they are lost; if NMState manages them, add it there). Only if no node has that physical network, %s",
		where, plaintext.Argument(physicalNetwork, "PHYSICAL_NETWORK"), a.changeNetwork("physicalNetworkName"))
}

// recreate returns the remedy that has the container runtime attach the pod again. Restarting a container doesn't.
func (a *attachment) recreate() string {
	if podnet.VMName(a.Subject) != "" {
		return "restart the virtual machine (virtctl restart), which gives it a new pod"
	}
	return "delete the pod and create it again"
}

// reachDaemon returns the remedy for a node daemon that doesn't answer. The path of its socket
// follows from the plugin type, so a misspelt type looks like a stopped daemon.
func (a *attachment) reachDaemon() string {
	const running = `check that "ovn-dhcp-ipam node" is running there: see its log, and the nodeSelector and tolerations of its DaemonSet`
	if a.Controller != nil && plugintype.Serves(a.Controller.PluginType, a.PluginType) {
		return running
	}
	if nadconfig.StandardType(a.PluginType) {
		return fmt.Sprintf("%s. If it is running, compare its --plugin-type with the network's type, %q, and change the NAD's type to the daemon's", running, a.PluginType)
	}
	return fmt.Sprintf("%s. If it is running, and %q is not the daemon's --plugin-type, %s", running, a.PluginType, a.changeNetwork("type"))
}

// UngrantedRequest returns the static addresses and privileges that a pod asks for and doesn't have, or nil. With it in the
// Question, the controller proposes a grant, and the node asks who has the addresses.
func UngrantedRequest(e evidence.Evidence) *podnet.Static {
	entry, _, _ := podnet.AnnotationKeyOf(e.Subject).Entry(e.Subject, e.NADKey) // An unreadable entry grants nothing.
	if entry.Static.Granted() || len(entry.AllAddrs()) > 0 {
		return nil
	}
	request, _ := selection.Parse(e.Subject.Annotations, e.Subject.Namespace).StaticRequest(e.NADKey) // The ADD reports an error.
	return request
}

// withMissingGrant adds the controller's proposal to the result about a refused request, unless it has another's address.
func (a *attachment) withMissingGrant(r Result) Result {
	if a.Controller == nil || a.Controller.Proposal == nil || a.Node == nil || a.conf == nil {
		return r
	}
	proposal := *a.Controller.Proposal
	g := propose.Grantee{Evidence: *a.Evidence, Network: a.conf.Name}
	owners := propose.OwnersIn(*a.Evidence)
	for _, server := range a.Node.Servers.Servers {
		g.KnownSubnets = append(g.KnownSubnets, server.Offer.Masked())
		owners.Reserve("the DHCP server", propose.HostPrefix(server.Address))
		if !slices.Contains(proposal.Gateways, server.Gateway) {
			owners.Reserve("the gateway", propose.HostPrefix(server.Gateway))
		}
	}
	addrs := slices.DeleteFunc(slices.Concat(proposal.Addrs, proposal.Gateways), func(addr netip.Addr) bool { return !addr.IsValid() })
	for _, addr := range addrs {
		if owner := owners.OwnerOf(addr); owner != "" {
			return failed(r.Reason, "%s; %s", r.Message(), owner).advise("choose another address, or take it from the host that uses it")
		}
	}
	for _, prefix := range proposal.RoutedPrefixes {
		if owner := propose.OwnersIn(*a.Evidence).ReservedFor(prefix); owner != "" {
			return failed(r.Reason, "%s; %s has addresses of %s", r.Message(), prefix, owner).advise(r.Advice())
		}
	}
	if refusal := a.Controller.RequestRefusal; refusal != nil && *refusal != "" && len(proposal.Gateways) == 0 {
		return r
	}
	if len(owners.Free(addrs)) < len(addrs) {
		return r.advise(droprules.UncheckedOnSegment)
	}
	return r.withRemedies(g.Grant(propose.GrantRequest, "grant what the pod asks for, after checking that no address of it is in the DHCP pool", proposal))
}
