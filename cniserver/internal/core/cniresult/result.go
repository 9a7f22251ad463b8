// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniresult

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	cni "github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Marshal returns the CNI result of an ADD, in the version of the network configuration. It is
// appended to the result of the plugins before this one (prevResult).
func Marshal(conf *podnet.NetConf, a state.Attachment, lease dhcp.Lease, routes []dhcp.Route) (json.RawMessage, error) {
	previous, err := Previous(conf)
	if err != nil {
		return nil, err
	}
	ours := attachmentResult(a, lease, routes)
	if !conf.DNS.IsEmpty() {
		ours.DNS = conf.DNS // as in CNI's own plugins
	}
	r, err := mergeResults(previous, ours).GetAsVersion(conf.CNIVersion)
	if err != nil {
		// Remedy: Set the NAD's `cniVersion` to 0.3.1, 0.4.0, 1.0.0 or 1.1.0.
		return nil, cnierr.WithCode(cni.ErrIncompatibleCNIVersion, fmt.Errorf("CNI result in cniVersion %q: %w", conf.CNIVersion, err))
	}
	return json.Marshal(r)
}

// Addresses returns the addresses that an attachment adds to a result.
func Addresses(a state.Attachment, lease dhcp.Lease) []string {
	var addresses []string
	for _, ip := range attachmentResult(a, lease, nil).IPs {
		addresses = append(addresses, ip.Address.String())
	}
	return addresses
}

// Previous returns the result of the plugins before this one, or an empty result if there are none.
func Previous(conf *podnet.NetConf) (*types100.Result, error) {
	if conf.PrevResult == nil {
		return &types100.Result{}, nil
	}
	r, err := ToLatest(conf.PrevResult)
	if err != nil {
		// Remedy: Check the CNI plugin that comes before ovn-dhcp-ipam in the NAD's list of plugins.
		return nil, cnierr.WithCode(cni.ErrInvalidNetworkConfig, fmt.Errorf("network configuration: prevResult: %w", err))
	}
	return r, nil
}

// ToLatest returns a result in the newest version. It rejects lists that contain null, which the CNI library can't
// convert.
func ToLatest(r cni.Result) (*types100.Result, error) {
	data, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	var fields map[string]any
	if err := json.Unmarshal(data, &fields); err != nil {
		return nil, err
	}
	for name, value := range fields {
		list, _ := value.([]any)
		if i := slices.Index(list, nil); i >= 0 {
			return nil, fmt.Errorf("%s[%d]: Invalid value: null", name, i)
		}
	}
	return types100.GetResult(r)
}

// mergeResults returns the previous result with ours appended.
func mergeResults(previous, ours *types100.Result) *types100.Result {
	r := *ours
	r.Interfaces = slices.Concat(previous.Interfaces, ours.Interfaces)
	r.IPs = slices.Clone(previous.IPs)
	for _, ip := range ours.IPs {
		index := *ip.Interface + len(previous.Interfaces)
		ip = ip.Copy()
		ip.Interface = &index
		r.IPs = append(r.IPs, ip)
	}
	r.Routes = slices.Concat(previous.Routes, ours.Routes)
	r.DNS = cni.DNS{
		Nameservers: union(previous.DNS.Nameservers, ours.DNS.Nameservers),
		Domain:      cmp.Or(previous.DNS.Domain, ours.DNS.Domain),
		Search:      union(previous.DNS.Search, ours.DNS.Search),
		Options:     union(previous.DNS.Options, ours.DNS.Options),
	}
	return &r
}

// union returns a, and then the values in b that are not in a.
func union(a, b []string) []string {
	return slices.Concat(a, slices.DeleteFunc(slices.Clone(b), func(s string) bool { return slices.Contains(a, s) }))
}

// attachmentResult returns the CNI result of this attachment without prevResult, in the newest version.
func attachmentResult(a state.Attachment, lease dhcp.Lease, routes []dhcp.Route) *types100.Result {
	podInterface, mtu := 1, state.PodMTU(a.MTU, lease.MTU)
	if a.IsVM() {
		mtu = a.MTU // the guest sets its own MTU
	}
	r := &types100.Result{
		CNIVersion: types100.ImplementedSpecVersion,
		Interfaces: []*types100.Interface{
			{Name: a.HostIfName},
			{Name: a.IfName, Mac: a.MAC, Mtu: mtu, Sandbox: a.Netns},
		},
		DNS: cni.DNS{Domain: lease.Domain, Search: lease.Search},
	}
	if a.HasVF() {
		r.Interfaces[podInterface].PciID = a.Device.PCI
	}
	if lease.Addr.IsValid() { // the address of a guest from another cluster isn't known yet
		r.IPs = []*types100.IPConfig{{Interface: &podInterface, Address: *netdev.IPNet(lease.Addr), Gateway: lease.Gateway.AsSlice()}}
	}
	if a.Adoption != nil {
		for _, adopted := range a.Adoption.Granted {
			r.IPs = append(r.IPs, &types100.IPConfig{Interface: &podInterface, Address: *netdev.IPNet(adopted.Addr), Gateway: adopted.Gateway.AsSlice()})
		}
	}
	if a.IPv6 != nil && !a.IsVM() { // with IPv4 too, a first ADD has only a static IPv6 address; SLAAC comes later
		for _, addr := range a.IPv6.Addrs {
			r.IPs = append(r.IPs, &types100.IPConfig{Interface: &podInterface, Address: *netdev.IPNet(addr)})
		}
		if !a.HasIPv4() {
			addIPv6Settings(r, a)
		}
	}
	for _, server := range lease.DNS {
		r.DNS.Nameservers = append(r.DNS.Nameservers, server.String())
	}
	for _, route := range routes {
		n := &cni.Route{Dst: *netdev.IPNet(route.Dst), Priority: a.RouteMetric}
		if route.Gateway.IsValid() {
			n.GW = route.Gateway.AsSlice()
		}
		r.Routes = append(r.Routes, n)
	}
	return r
}

// addIPv6Settings adds gateway, default route and DNS configuration to a result that has only IPv6 addresses.
func addIPv6Settings(r *types100.Result, a state.Attachment) {
	r.DNS = cni.DNS{Nameservers: podnet.Texts(a.IPv6.DNS), Search: a.IPv6.Search}
	if len(a.IPv6.Gateways) == 0 {
		return
	}
	gateway := a.IPv6.Gateways[0].AsSlice()
	for _, ip := range r.IPs {
		ip.Gateway = gateway
	}
	everywhere := netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	r.Routes = append(r.Routes, &cni.Route{Dst: *netdev.IPNet(everywhere), GW: gateway, Priority: a.RouteMetric})
}
