// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

const maxAppctlReply = 4 << 10

// Appctl does what "ovs-appctl -t SOCKET COMMAND ARGS" does, for a command with a short output.
func Appctl(ctx context.Context, socket, command string, args ...string) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	params := append([]string{}, args...) // The daemons reject null.
	if err := json.NewEncoder(conn).Encode(map[string]any{"id": 0, "method": command, "params": params}); err != nil {
		return "", err
	}
	var reply struct{ Result, Error string }
	if err := json.NewDecoder(io.LimitReader(conn, maxAppctlReply)).Decode(&reply); err != nil {
		return "", fmt.Errorf("read the reply from %s: %w", socket, cmp.Or(ctx.Err(), err))
	}
	if reply.Error != "" {
		return "", fmt.Errorf("%s has rejected %s: %q", socket, command, reply.Error)
	}
	return reply.Result, nil
}

// askVSwitchd sends a command to the node's ovs-vswitchd.
func (v *Switch) askVSwitchd(ctx context.Context, command string, args ...string) (string, error) {
	dir, err := v.runDir()
	if err != nil {
		return "", err
	}
	// A killed ovs-vswitchd leaves its socket behind, so there can be several.
	sockets, err := filepath.Glob(filepath.Join(dir, "ovs-vswitchd.*ctl"))
	errs := []error{fmt.Errorf("no ovs-vswitchd answers in %s", dir), err}
	for _, socket := range sockets {
		reply, err := Appctl(ctx, socket, command, args...)
		if err == nil {
			return reply, nil
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}

// UserspaceVersion returns the version of ovs-vswitchd, such as "3.1.0", or "" if the integration bridge uses the kernel's datapath.
func (v *Switch) UserspaceVersion(ctx context.Context) (version string, err error) {
	isUserspace, err := v.IsUserspace(ctx)
	if err != nil || !isUserspace {
		return "", err
	}
	reply, err := v.askVSwitchd(ctx, "version")
	if err != nil {
		return "", err
	}
	if _, err := fmt.Sscanf(reply, "ovs-vswitchd (Open vSwitch) %s", &version); err != nil {
		return "", fmt.Errorf("parse the version %q of ovs-vswitchd: %w", reply, err)
	}
	return version, nil
}

// FlushLearnedMACs makes a segment's physical bridge forget, in the background, where it has seen MAC addresses. Call it
// for an address that may have moved away while this node was cut off.
//
// The bridge has learned that address on OVN's patch port, which outlasts the attachment. It would drop the frames of local
// pods to the address for five minutes. Open vSwitch can't remove a single learned entry. Static entries stay.
func (v *Switch) FlushLearnedMACs(on state.Segment) {
	if on.PhysicalNetwork == "" {
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), state.WorkTimeout)
		defer cancel()
		if err := v.flushLearnedMACs(ctx, on.PhysicalNetwork); err != nil {
			v.cfg.Log.Info("can't flush the MAC addresses that a bridge has learned; they will expire", "physicalNetwork", on.PhysicalNetwork, "err", err)
		}
	}()
}

func (v *Switch) flushLearnedMACs(ctx context.Context, physicalNetwork string) error {
	bridge, err := v.PhysicalBridge(ctx, physicalNetwork)
	if err != nil {
		return err
	}
	_, err = v.askVSwitchd(ctx, "fdb/flush", bridge)
	return err
}
