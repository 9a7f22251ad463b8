// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
)

// Each tagged VLAN of a guest's NIC is an attachment of its own (package trunk). The runtime doesn't know these, so its calls for
// the NIC are passed on to them.

// addVLANs attaches the tagged VLANs of a NIC side by side. After an error, some of them may remain.
func (s *Server) addVLANs(ctx context.Context, c cniCall, nic state.Attachment, vlans map[string]nadconfig.Config) error {
	if len(vlans) == 0 {
		return nil
	}
	args := maps.Clone(c.args)
	delete(args, "IP") // that is the request for the untagged network
	args["MAC"] = nic.MAC
	var results sync.Map // errors, by interface
	adds, ctx := errgroup.WithContext(ctx)
	for ifname, config := range vlans {
		call := cniCall{command: c.command, containerID: c.containerID, netns: c.netns, ifname: ifname, args: args}
		adds.Go(func() error {
			err := s.onVLAN(ctx, call, config.Conf.VLANID, func(ctx context.Context, call cniCall) error {
				return s.add(ctx, call, config, func(json.RawMessage) error { return nil })
			})
			if err != nil {
				err = &vlanError{err, config.Conf}
			}
			results.Store(ifname, err)
			return err
		})
	}
	if err := adds.Wait(); err != nil {
		for ifname, config := range vlans {
			if own, _ := results.Load(ifname); own != err {
				s.recent.Begin(ctx, args, ifname, config.Conf, err) // trace must not blame this VLAN for another one's error
			}
		}
		return err
	}
	s.syncer.SyncFilters(nic) // its rules must now leave the tagged frames alone
	return nil
}

// completeTrunk attaches the VLANs that a NIC lacks when its ADD is repeated. The daemon may have ended during the first.
func (s *Server) completeTrunk(ctx context.Context, c cniCall, nic state.Attachment) error {
	if !nic.IsVM() || nic.IsTagged() {
		return nil
	}
	pod, err := s.preparer.findPod(ctx, c)
	if err != nil {
		return err
	}
	vlans, err := s.preparer.readTrunk(ctx, pod, nic)
	if err != nil {
		return err
	}
	return s.addVLANs(ctx, c, nic, vlans)
}

// forEachVLAN makes a call for each tagged VLAN of the attachment with a key, side by side.
func (s *Server) forEachVLAN(ctx context.Context, key string, handle func(context.Context, cniCall) error) error {
	nic, _ := s.attachments.Get(key)
	var calls errgroup.Group
	for _, a := range s.attachments.VLANsOf(nic) {
		call := cniCall{containerID: a.ContainerID, ifname: a.IfName, args: map[string]string{"K8S_POD_NAMESPACE": a.Namespace, "K8S_POD_NAME": a.Pod}}
		calls.Go(func() error { return s.onVLAN(ctx, call, a.VLAN, handle) })
	}
	return calls.Wait()
}

// onVLAN handles a call, and names the VLAN in its error.
func (s *Server) onVLAN(ctx context.Context, c cniCall, id int, handle func(context.Context, cniCall) error) error {
	started := time.Now()
	ctx, notes := withCallNotes(ctx)
	err := s.attachments.Panics.Try("step", c.key()+" trunk", func() error { return handle(ctx, c) })
	if c.command == "ADD" {
		logCall(s.log.With("vlan", id), "call for a VLAN of a trunk", c, notes, time.Since(started), err)
	} else {
		s.log.Debug("call for a VLAN of a trunk", "key", c.key(), "vlan", id, "steps", strings.Join(notes.steps, ", "), "err", err)
	}
	if err == nil {
		return nil
	}
	if conflict, ok := errors.AsType[*conflictError](err); ok {
		conflict.declined = false // the VLAN has used up its attempts, so the NIC's ADD must not begin again
	}
	return fmt.Errorf("VLAN %d of the trunk: %w", id, err)
}
