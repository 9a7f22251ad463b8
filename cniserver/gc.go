// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/utils"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
)

// validAttachments is the field of a GC's configuration that lists the valid attachments.
const validAttachments = "cni.dev/valid-attachments"

// collectGarbage handles a CNI GC. It undoes the network's attachments that the runtime doesn't list as valid (CNI
// specification 1.1.0, GC). It finds them in the node's stored records and in Open vSwitch. One that can't be undone
// doesn't stop the others; the error names each.
func (s *Server) collectGarbage(ctx context.Context, c cniCall) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gcTimeout)
	defer cancel()
	network, valid, err := parseGC(c.config)
	if err != nil {
		return cnierr.WithCode(types.ErrInvalidNetworkConfig, err)
	}
	stale, errs := s.vswitch.AttachmentsOn(ctx, network)
	for _, a := range s.attachments.All() {
		if a.Network == network {
			stale[wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}] = true
		}
	}
	for on := range stale {
		if trunk.IsVLAN(on.IfName) {
			continue // the runtime doesn't know it, and it goes with its NIC
		}
		if a, ok := s.attachments.Get(state.Key(on.ContainerID, on.IfName)); valid[on] || ok && a.State == state.Adding {
			continue // it is valid, or its ADD is still under way
		}
		s.log.Info("removing an attachment that the runtime no longer lists as valid", "network", network, "sandbox", on.ContainerID, "ifname", on.IfName)
		errs = errors.Join(errs, s.detach(ctx, on))
	}
	return errs
}

// parseGC returns the network of a GC and the valid attachments. It fails if
// the list of these is missing, since the GC would then remove all attachments.
func parseGC(config []byte) (network string, valid map[wire.Attachment]bool, err error) {
	var conf types.NetConf
	var fields map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(config, &conf), json.Unmarshal(config, &fields)); err != nil {
		return "", nil, fmt.Errorf("network configuration: %w", err)
	}
	if err := utils.ValidateNetworkName(conf.Name); err != nil {
		return "", nil, fmt.Errorf("network configuration: name: Invalid value: %q: %w", conf.Name, err)
	}
	if _, ok := fields[validAttachments]; !ok {
		return "", nil, fmt.Errorf("network configuration: %s: Required value: a GC removes all attachments that are not in this list", validAttachments)
	}
	valid = map[wire.Attachment]bool{}
	for _, a := range conf.ValidAttachments {
		valid[wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}] = true
	}
	return conf.Name, valid, nil
}
