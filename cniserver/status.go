// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
)

// statusTimeout is the time limit of STATUS and CHECK, for example while they wait for Open vSwitch.
const statusTimeout = 2 * time.Second

// handleStatus returns an error if an ADD on the network can't be served. It checks the configuration,
// the daemon's capabilities, Open vSwitch, and the bridge of the physical network if the node needs one.
// It ignores the list of dependencies, because a runtime may make the Node not ready for this error.
func (s *Server) handleStatus(ctx context.Context, c cniCall) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	config, err := c.netConf(s.cfg.PluginType)
	if err != nil {
		return err
	}
	on := state.SegmentOf(config.Conf.Link())
	if err := checkPrivilege(s.missing); err != nil {
		return cnierr.WithCode(wire.ErrNotAvailable, err)
	}
	err = s.vswitch.Ping(ctx)
	if err == nil {
		err = s.vswitch.NodeAccessTo(on).Check(ctx)
	}
	if err != nil {
		code := uint(wire.ErrNotAvailable)
		if len(s.leases.OnSegment(on)) > 0 {
			code = cnierr.ErrLimited // existing attachments depend on Open vSwitch and the bridge too
		}
		return cnierr.WithCode(code, err)
	}
	return nil
}

// Ready returns an error, which says why, while the server doesn't run, lacks capabilities, or can't see the network
// namespaces of running pods. It also does while something that the server depends on fails or has yet to answer, such as
// Open vSwitch, ovn-controller or its disk. A restart repairs none of these, so the error is not for a liveness probe.
func (s *Server) Ready(ctx context.Context) error {
	if !s.serving.Load() {
		return errors.New("CNI calls are not served")
	}
	if err := checkPrivilege(s.missing); err != nil {
		return err
	}
	if err := s.checkNetnsVisible(); err != nil {
		return err
	}
	return s.dependencies.Readiness().Err()
}
