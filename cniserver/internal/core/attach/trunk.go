// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
)

// Each tagged VLAN of a guest's NIC is an attachment of its own (package trunk). The runtime doesn't know these, so its calls for
// the NIC are passed on to them.

// addVLANs attaches the tagged VLANs of a NIC side by side. After an error, some of them may remain.
func (s *Attacher) addVLANs(ctx context.Context, c cnicall.Call, nic state.Attachment, vlans map[string]nadconfig.Config) error {
	if len(vlans) == 0 {
		return nil
	}
	args := maps.Clone(c.Args)
	delete(args, "IP") // that is the request for the untagged network
	args["MAC"] = nic.MAC
	var results sync.Map // errors, by interface
	adds, ctx := errgroup.WithContext(ctx)
	for ifname, config := range vlans {
		call := cnicall.Call{Command: c.Command, ContainerID: c.ContainerID, Netns: c.Netns, IfName: ifname, Args: args}
		adds.Go(func() error {
			err := s.onVLAN(ctx, call, config.Conf.VLANID, func(ctx context.Context, call cnicall.Call) error {
				return s.add(ctx, call, config, func(json.RawMessage) error { return nil })
			})
			if err != nil {
				err = &VLANError{err, config.Conf}
			}
			results.Store(ifname, err)
			return err
		})
	}
	if err := adds.Wait(); err != nil {
		for ifname, config := range vlans {
			if own, _ := results.Load(ifname); own != err {
				s.hooks.Began(ctx, args, ifname, config.Conf, err) // trace must not blame this VLAN for another one's error
			}
		}
		return err
	}
	s.syncer.SyncFilters(nic) // its rules must now leave the tagged frames alone
	return nil
}

// completeTrunk attaches the VLANs that a NIC lacks when its ADD is repeated. The daemon may have ended during the first.
func (s *Attacher) completeTrunk(ctx context.Context, c cnicall.Call, nic state.Attachment) error {
	if !nic.IsVM() || nic.IsTagged() {
		return nil
	}
	pod, err := s.preparer.FindPod(ctx, c)
	if err != nil {
		return err
	}
	vlans, err := s.preparer.ReadTrunk(ctx, pod, nic)
	if err != nil {
		return err
	}
	return s.addVLANs(ctx, c, nic, vlans)
}

// forEachVLAN makes a call for each tagged VLAN of the attachment with a key, side by side.
func (s *Attacher) forEachVLAN(ctx context.Context, key string, handle func(context.Context, cnicall.Call) error) error {
	nic, _ := s.attachments.Get(key)
	var calls errgroup.Group
	for _, a := range s.attachments.VLANsOf(nic) {
		call := cnicall.Call{ContainerID: a.ContainerID, IfName: a.IfName, Args: map[string]string{"K8S_POD_NAMESPACE": a.Namespace, "K8S_POD_NAME": a.Pod}}
		calls.Go(func() error { return s.onVLAN(ctx, call, a.VLAN, handle) })
	}
	return calls.Wait()
}

// onVLAN handles a call, and names the VLAN in its error.
func (s *Attacher) onVLAN(ctx context.Context, c cnicall.Call, id int, handle func(context.Context, cnicall.Call) error) error {
	started := time.Now()
	ctx, notes := cnicall.WithNotes(ctx)
	err := s.attachments.Panics.Try("step", c.Key()+" trunk", func() error { return handle(ctx, c) })
	if c.Command == "ADD" {
		cnicall.Log(s.log.With("vlan", id), "call for a VLAN of a trunk", c, notes, time.Since(started), err)
	} else {
		s.log.Debug("call for a VLAN of a trunk", "key", c.Key(), "vlan", id, "steps", strings.Join(notes.Steps, ", "), "err", err)
	}
	if err == nil {
		return nil
	}
	if conflict, ok := errors.AsType[*conflicts.Error](err); ok {
		conflict.Declined = false // the VLAN has used up its attempts, so the NIC's ADD must not begin again
	}
	return fmt.Errorf("VLAN %d of the trunk: %w", id, err)
}
