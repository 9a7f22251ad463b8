// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// netConf reads the call's network configuration. It fails if the configuration is invalid or has another type than
// pluginType. chooseNetConf decides whether a misspelled key is an error.
func (c cniCall) netConf(pluginType string) (nadconfig.Config, error) {
	config := nadconfig.ReadCall(c.config, pluginType)
	if config.Err != nil {
		return config, cnierr.WithCode(types.ErrInvalidNetworkConfig, config.Refusal())
	}
	if err := version.ParsePrevResult(&config.Conf.NetConf); err != nil {
		// Remedy: Check the CNI plugin that comes before ovn-dhcp-ipam in the NAD's list of plugins.
		return config, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("network configuration: prevResult: %w", err))
	}
	_, err := cniresult.Previous(config.Conf)
	return config, err
}

// chooseNetConf returns the network configuration for a new attachment. A misspelled key is an error, except for the target of
// a migration, which must stay on the guest's link. If the key was misspelled after the guest had started, the guest is
// on the link that the configuration with the corrected spelling describes (config.Meant). onNode reports whether the
// node can attach to a segment.
func chooseNetConf(config nadconfig.Config, g state.Guest, onNode func(state.Segment) bool) (*podnet.NetConf, error) {
	if err := config.Refusal(); err != nil && !g.Target {
		return nil, cnierr.WithCode(types.ErrInvalidNetworkConfig, err)
	}
	if config.Meant == nil {
		return config.Conf, nil
	}
	onLink := func(conf *podnet.NetConf) bool {
		on := state.SegmentOf(conf.Link())
		if g.Entry.NIC.PhysicalNetwork == "" { // an older version attached the source pod, or it is in another cluster
			return onNode(on)
		}
		return on == state.SegmentOf(g.Entry.NIC)
	}
	if onLink(config.Meant) && !onLink(config.Conf) {
		return config.Meant, nil
	}
	return config.Conf, nil
}
