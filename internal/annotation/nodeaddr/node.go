// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nodeaddr

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Annotations that ovnkube-node writes (go-controller/pkg/util/node_annotations.go).
const (
	gatewayAnnotation    = "k8s.ovn.org/l3-gateway-config"
	hostCIDRsAnnotation  = "k8s.ovn.org/host-cidrs"
	primaryAnnotation    = "k8s.ovn.org/node-primary-ifaddr"
	masqueradeAnnotation = "k8s.ovn.org/node-masquerade-subnet"
	// The egress IPs in these two are left out of hostCIDRsAnnotation.
	bridgeEgressAnnotation = "k8s.ovn.org/bridge-egress-ips"
	nicEgressAnnotation    = "k8s.ovn.org/secondary-host-egress-ips"
)

// Evidence holds the parts of a Node that say something about its addresses. It is comparable, so that the other changes
// of a Node, such as its heartbeats, need no parsing.
type Evidence struct {
	// Published is the value of Annotation.
	Published string

	protect, gateway, hostCIDRs, primary, masquerade, bridgeEgress, nicEgress string
	// internal and external hold the IP addresses of status.addresses, each followed by a space.
	internal, external string
}

// EvidenceIn returns what a Node, which may be nil, says about its addresses.
func EvidenceIn(n *corev1.Node) Evidence {
	if n == nil {
		return Evidence{}
	}
	e := Evidence{
		Published:    n.Annotations[Annotation],
		protect:      n.Annotations[ProtectAnnotation],
		gateway:      n.Annotations[gatewayAnnotation],
		hostCIDRs:    n.Annotations[hostCIDRsAnnotation],
		primary:      n.Annotations[primaryAnnotation],
		masquerade:   n.Annotations[masqueradeAnnotation],
		bridgeEgress: n.Annotations[bridgeEgressAnnotation],
		nicEgress:    n.Annotations[nicEgressAnnotation],
	}
	var internal, external strings.Builder
	for _, a := range n.Status.Addresses {
		switch a.Type {
		case corev1.NodeInternalIP:
			internal.WriteString(a.Address + " ")
		case corev1.NodeExternalIP:
			external.WriteString(a.Address + " ")
		}
	}
	e.internal = internal.String()
	e.external = external.String()
	return e
}

// IsEvidence reports whether EvidenceIn reads an annotation.
func IsEvidence(annotation string) bool {
	return slices.Contains([]string{
		Annotation, ProtectAnnotation, gatewayAnnotation, hostCIDRsAnnotation, primaryAnnotation, masqueradeAnnotation,
		bridgeEgressAnnotation, nicEgressAnnotation,
	}, annotation)
}

// Of returns the interfaces of a node. If a part of the evidence is invalid, it returns an error together with what the
// other parts say. Where several parts name an IP address, the one that knows most about its place counts.
func Of(e Evidence) ([]Interface, error) {
	if e.protect == "false" {
		return nil, nil
	}
	interfaces, publishedErr := parse(e.Published)
	places := newPlaces(interfaces)
	bridges, gatewayErr := gatewayBridges(e.gateway)
	for _, bridge := range bridges {
		bridge.IPs = slices.DeleteFunc(bridge.IPs, func(p netip.Prefix) bool { return places.known.Has(p.Addr()) })
		places.addInterface(bridge)
	}
	others, othersErr := e.unplacedAddresses()
	for _, p := range others {
		places.addAddress(p)
	}
	interfaces = places.interfaces
	// OVN-Kubernetes gives its bridge an address that never leaves the node.
	var masquerade dualStack
	masqueradeErr := decode(masqueradeAnnotation, e.masquerade, &masquerade)
	for n, i := range interfaces {
		interfaces[n].IPs = slices.DeleteFunc(i.IPs, func(p netip.Prefix) bool {
			return !p.IsValid() || masquerade.IPv4.Contains(p.Addr()) || masquerade.IPv6.Contains(p.Addr())
		})
	}
	return interfaces, errors.Join(publishedErr, gatewayErr, othersErr, masqueradeErr, e.checkProtect())
}

// PhysicalNetworks returns those that the node's daemon has found a bridge for, or nil if it has published nothing valid.
func (e Evidence) PhysicalNetworks() sets.Set[string] {
	interfaces, _ := parse(e.Published) // Of returns the error
	if len(interfaces) == 0 {
		return nil
	}
	names := sets.New[string]()
	for _, i := range interfaces {
		names.Insert(i.PhysicalNetworks...)
	}
	return names
}

func (e Evidence) checkProtect() error {
	if cmp.Or(e.protect, "true") != "true" {
		return fmt.Errorf("annotation %s: %q must be true or false", ProtectAnnotation, e.protect)
	}
	return nil
}

type dualStack struct {
	IPv4 netip.Prefix `json:"ipv4"`
	IPv6 netip.Prefix `json:"ipv6"`
}

// unplacedAddresses returns the addresses from those parts of the evidence that name no interface.
func (e Evidence) unplacedAddresses() (all []netip.Prefix, err error) {
	var primary dualStack
	var bridgeEgress, nicEgress []netip.Addr
	status, err := e.statusAddresses()
	err = errors.Join(err,
		decode(hostCIDRsAnnotation, e.hostCIDRs, &all),
		decode(primaryAnnotation, e.primary, &primary),
		decode(bridgeEgressAnnotation, e.bridgeEgress, &bridgeEgress),
		decode(nicEgressAnnotation, e.nicEgress, &nicEgress),
	)
	all = append(all, primary.IPv4, primary.IPv6)
	for _, a := range slices.Concat(status, bridgeEgress, nicEgress) {
		all = append(all, netip.PrefixFrom(a, a.BitLen()))
	}
	return all, err
}

// statusAddresses returns the node's own addresses in status.addresses. An external one may belong to a router that does
// NAT for the node, and that router may be a workload. So it counts only if nothing lists the addresses of the interfaces.
func (e Evidence) statusAddresses() (all []netip.Addr, err error) {
	texts := e.internal
	if e.Published == "" && e.hostCIDRs == "" {
		texts += e.external
	}
	var mistakes limit.Mistakes
	for text := range strings.FieldsSeq(texts) {
		a, invalid := netip.ParseAddr(text)
		if invalid != nil {
			mistakes.Add(fmt.Errorf("status.addresses: %w", invalid))
			continue
		}
		all = append(all, a)
	}
	return all, mistakes.Err()
}

// gatewayConfig holds the addresses in OVN-Kubernetes' l3GatewayConfigJSON.
type gatewayConfig struct {
	MAC       string         `json:"mac-address"`
	IP        netip.Prefix   `json:"ip-address"`
	IPs       []netip.Prefix `json:"ip-addresses"`
	VLAN      int            `json:"vlan-id,string"`
	EgressMAC string         `json:"exgw-mac-address"`
	EgressIP  netip.Prefix   `json:"exgw-ip-address"`
	EgressIPs []netip.Prefix `json:"exgw-ip-addresses"`
}

// gatewayBridges returns the interfaces of OVN-Kubernetes' gateway bridge, and of its second one for external gateways.
func gatewayBridges(text string) (bridges []Interface, err error) {
	var configs struct {
		Default gatewayConfig `json:"default"`
	}
	err = decode(gatewayAnnotation, text, &configs)
	c := configs.Default
	for _, i := range []Interface{
		{MAC: c.MAC, IPs: append(c.IPs, c.IP), VLAN: c.VLAN, PhysicalNetworks: []string{"physnet"}},
		{MAC: c.EgressMAC, IPs: append(c.EgressIPs, c.EgressIP), PhysicalNetworks: []string{"exgwphysnet"}},
	} {
		if i.MAC == "" {
			continue
		}
		mac, _ := net.ParseMAC(i.MAC)
		if len(mac) != 6 {
			err = errors.Join(err, fmt.Errorf("annotation %s: %q is not a MAC address", gatewayAnnotation, i.MAC))
			continue
		}
		i.MAC = mac.String()
		i.IPs = append(slices.Compact(i.IPs), netip.PrefixFrom(podnet.LinkLocal(mac), 64))
		i.mayHaveAliases = true
		bridges = append(bridges, i)
	}
	return bridges, err
}
