// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"

	"github.com/containernetworking/cni/pkg/invoke"
	types100 "github.com/containernetworking/cni/pkg/types/100"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// dhcpPluginSource is the addressSource of state.PodExternalDHCP. It calls the CNI dhcp plugin.
type dhcpPluginSource struct{ baseSource }

// acquire calls the plugin to get the lease. It first records the call, so that an undo finds it.
func (s dhcpPluginSource) acquire(ctx context.Context, a *state.Add) error {
	a.External = &state.ExternalLease{Plugin: a.DHCPPlugin, Config: a.CNIConfig, Args: a.CNIArgs}
	if err := s.m.attachments.Put(a.Key(), a.Attachment); err != nil {
		return err
	}
	r, err := invoke.ExecPluginWithResult(ctx, a.DHCPPlugin, a.CNIConfig, dhcpPluginArgs("ADD", a.Attachment), nil)
	if err != nil {
		return fmt.Errorf("%s: %w", a.DHCPPlugin, err)
	}
	result, err := cniresult.ToLatest(r)
	if err != nil {
		return fmt.Errorf("result of %s: %w", a.DHCPPlugin, err)
	}
	a.Lease, err = leaseFromCNIResult(result)
	if err != nil {
		return fmt.Errorf("result of %s: %w", a.DHCPPlugin, err)
	}
	a.Lease.HardwareAddr = a.HWAddr
	a.External.Lease = a.Lease
	return s.m.attachments.Put(a.Key(), a.Attachment)
}

// current returns the lease as the plugin has reported it to the ADD. The node doesn't learn of changes.
func (dhcpPluginSource) current(a state.Attachment) (dhcp.Lease, bool) {
	return a.External.Lease, a.External.Lease.Addr.IsValid()
}

// release calls the plugin to release the lease. It doesn't try again, since a daemon that is down has forgotten its
// leases.
func (s dhcpPluginSource) release(ctx context.Context, a state.Attachment) error {
	err := invoke.ExecPluginWithoutResult(ctx, a.External.Plugin, a.External.Config, dhcpPluginArgs("DEL", a), nil)
	if err != nil {
		s.m.log.Warn("can't release a lease; the server keeps it until it expires", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "plugin", a.External.Plugin, "err", err)
	}
	return nil
}

func dhcpPluginArgs(command string, a state.Attachment) *invoke.Args {
	return &invoke.Args{
		Command: command, ContainerID: a.ContainerID, NetNS: a.Netns, IfName: a.IfName, PluginArgsStr: a.External.Args,
		Path: filepath.Dir(a.External.Plugin),
	}
}

// leaseFromCNIResult returns the lease that a plugin's result describes.
func leaseFromCNIResult(result *types100.Result) (dhcp.Lease, error) {
	if len(result.IPs) == 0 {
		return dhcp.Lease{}, errors.New("no address")
	}
	addr, ok := netdev.PrefixFrom(result.IPs[0].Address)
	if !ok || !addr.Addr().Is4() {
		return dhcp.Lease{}, fmt.Errorf("%v is not an IPv4 address", result.IPs[0].Address)
	}
	lease := dhcp.Lease{Addr: addr, Gateway: netdev.AddrFrom(result.IPs[0].Gateway), Domain: result.DNS.Domain, Search: result.DNS.Search}
	for _, r := range result.Routes {
		dst, ok := netdev.PrefixFrom(r.Dst)
		if !ok || !dst.Addr().Is4() {
			continue
		}
		if dst.Bits() == 0 {
			lease.Gateway = netdev.AddrFrom(r.GW)
			continue
		}
		lease.Routes = append(lease.Routes, dhcp.Route{Dst: dst, Gateway: netdev.AddrFrom(r.GW)})
	}
	for _, server := range result.DNS.Nameservers {
		if a, err := netip.ParseAddr(server); err == nil {
			lease.DNS = append(lease.DNS, a)
		}
	}
	return lease, nil
}
