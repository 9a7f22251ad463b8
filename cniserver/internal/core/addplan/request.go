// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// podRequest is what a pod and its runtime request for the interface of one call.
type podRequest struct {
	podnet.Request
	// selections holds all networks that the pod selects, and element the one of this interface.
	selections selection.Selections
	element    selection.Element
	runtime    nadconfig.Runtime
	bandwidth  podnet.Bandwidth
}

// readPodRequest reads the pod's network selection and bandwidth limits, and the MAC address that the runtime passes.
func readPodRequest(pod *corev1.Pod, nad string, c cnicall.Call, runtime nadconfig.Runtime) (r podRequest, err error) {
	r = podRequest{selections: selection.Parse(pod.Annotations, pod.Namespace), runtime: runtime}
	r.element, r.Request, err = r.selections.For(nad, c.IfName)
	if err != nil {
		return r, err
	}
	if source, mac := runtimeMAC(c, runtime); mac != "" && r.MAC == nil {
		r.MAC, err = podnet.ParseMAC(mac)
		if err != nil {
			return r, fmt.Errorf("%s: %w", source, err)
		}
	}
	r.bandwidth, err = podnet.ParseBandwidth(pod.Annotations)
	return r, err
}

// runtimeMAC returns the MAC address that the runtime passes, if any, and where it passes it.
func runtimeMAC(c cnicall.Call, runtime nadconfig.Runtime) (source, mac string) {
	if mac := c.Args["MAC"]; mac != "" {
		return "CNI_ARGS: MAC", mac
	}
	return "runtimeConfig.mac", runtime.MAC
}

// reportAssumedMAC creates an Event that tells the owner of a VM which MAC address its NIC on the default network must
// have.
func (p *Preparer) reportAssumedMAC(ctx context.Context, a state.Attachment) {
	p.Pods.Event(ctx, a, corev1.EventTypeNormal, podevent.GuestMACAssumed, fmt.Sprintf(
		"network %s: KubeVirt doesn't pass on the macAddress of a NIC on the default network. The port allows only %s: leave macAddress out, set it to that, or make the network a secondary one",
		a.Network, a.MAC))
}

// applySelection checks all fields of the pod's network selection element, and sets the address that the ADD
// must get. For a migration's target, a mistake is no error and is only returned in ignored, because it must not block
// the migration or a node drain.
func applySelection(a *state.Add, in Input) (ignored []string, err error) {
	request := in.Request
	ignored, fieldErr := request.element.Check()
	address, addressErr := request.element.RequestedAddress(request.runtime, a.Args["IP"])
	if address.Addr.IsValid() && !a.IsVM() && in.node.dhcpPlugin != "" {
		addressErr = fmt.Errorf("field ips: this node gets leases from the CNI dhcp plugin (--dhcp), which can't request %s: remove ips, and reserve the address on the DHCP server", address.Addr)
	}
	if address.Addr.IsValid() && !a.HasIPv4() {
		addressErr = fmt.Errorf("field ips: it asks for %s, but the network has no IPv4: ipam.ipv4 is off", address.Addr)
	}
	if address.Addr.IsValid() && a.StaticOnly {
		addressErr = fmt.Errorf("field ips: it asks a DHCP server for %s, but the network has none (ipam.ipv4 is static): remove ips, and use the annotation %s", address.Addr, selection.StaticAnnotation)
	}
	if err := cmp.Or(in.wrongNADName, fieldErr, addressErr); err != nil {
		if !a.IsMigrationTarget() {
			// Remedy: Correct the named field in the pod's [annotation `k8s.v1.cni.cncf.io/networks`](configuration.md#pods).
			return nil, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("pod %s/%s: network selection of %s: %w", a.Namespace, a.Pod, a.Conf.NADName, selection.Blame(err)))
		}
		ignored = append(ignored, fmt.Sprintf("the migration continues, but the VM's next start will fail: %v", err))
	}
	a.RequiredAddr = address.Addr
	a.RequiredPrefix = address.Prefix
	return ignored, nil
}

// reportIgnoredSelection creates an Event about the parts of the network selection that have no effect.
func (p *Preparer) reportIgnoredSelection(ctx context.Context, in Input, ignored []string) {
	p.Pods.Event(ctx, newAttachment(in), corev1.EventTypeWarning, podevent.NetworkSelectionIgnored,
		fmt.Sprintf("network selection of %s: %s", in.Conf.NADName, strings.Join(ignored, "; ")))
}

// staticRequest returns the static addresses and virtual IPs that an attachment asks for, or nil if there is none. A
// guest that migrates keeps those that it has, whatever the annotations say by now. A mistake in the annotations never
// blocks a migration.
func staticRequest(r podRequest, g state.Guest, ipv6Only bool) (*podnet.Static, error) {
	if g.SourcePod != "" {
		return g.Entry.Static.Request(), nil
	}
	request, err := r.selections.StaticRequest(r.NADKey)
	if i := slices.IndexFunc(request.All(), netip.Addr.Is4); i >= 0 && ipv6Only {
		// Remedy: Remove the IPv4 address from the pod's `ips`, static addresses or virtual IPs.
		err = fmt.Errorf("it asks for %s, but the network has no IPv4: ipam.ipv4 is off", request.All()[i])
	}
	if err != nil && g.Target {
		return nil, nil
	}
	return request, err
}

// asksForStations reports whether a request, which may be nil, explicitly asks for further stations.
func asksForStations(request *podnet.Static) bool {
	return request != nil && request.Appliance != nil && request.Appliance.Stations > 0
}

// checkStatic returns an error if an ADD's request contradicts its other settings.
func checkStatic(a *state.Add) error {
	if a.StaticOnly && a.LeasesIPv4() {
		// Error: network … has no DHCP server (ipam.ipv4 is static), so the pod needs a static IPv4 address
		// Remedy: Give the pod a [static address](../guides/static-addresses.md#ask-for-an-address).
		return fmt.Errorf("network %s has no DHCP server (ipam.ipv4 is static), so the pod needs a static IPv4 address: request one for %s in the annotation %s", a.Network, a.NADKey, selection.StaticAnnotation)
	}
	all := a.Static.All()
	if i := slices.IndexFunc(all, netip.Addr.Is6); i >= 0 && a.IPv6 == nil && !a.IsMigrationTarget() {
		return fmt.Errorf("%s needs IPv6 on the network: set ipam.ipv6 or the network's annotation ovn-dhcp-ipam/ipv6, and for a virtual machine don't set learn to off", all[i])
	}
	if asksForStations(a.Static) && (a.HasVF() || !a.WatchesPort()) && !a.IsMigrationTarget() {
		// Error: DHCP clients behind the VM's NIC on … need a NIC without SR-IOV
		// Remedy: To run DHCP clients such as nested VMs behind the NIC, use neither SR-IOV nor a network with `learn: off`. If the VM has no
		// nested clients, remove `stations` from its annotation `ovn-dhcp-ipam/appliance`.
		return fmt.Errorf("DHCP clients behind the VM's NIC on %s need a NIC without SR-IOV, on a network without learn: off, because the node has to see their DHCP messages", a.NADKey)
	}
	if own := a.Static.IPv4(); own.IsValid() && a.RequiredAddr.IsValid() && !a.IsMigrationTarget() {
		return selection.Blame(fmt.Errorf("annotation %s asks for %s, and ips in the network selection asks the DHCP server for %s: remove one", selection.StaticAnnotation, own, a.RequiredAddr))
	}
	return nil
}
