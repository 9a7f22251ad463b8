// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// FollowSharedAddresses updates those of an attachment's rules that name the addresses of its stations and siblings.
func (g *Guard) FollowSharedAddresses(_ context.Context, a state.Attachment) error {
	if a.State != state.Live {
		return nil
	}
	return withNetns(a, func(netns *Netns) error { return errors.Join(g.filterGuestSource(a, netns), g.steer(a, netns)) })
}

// JoinSiblings makes the addresses of an attachment that has just become live work through its siblings, and the reverse,
// before the ADD returns. It logs a failure.
func (g *Guard) JoinSiblings(a state.Attachment) {
	if err := g.joinSiblings(a); err != nil {
		g.NoteFailure(a, err)
	}
}

func (g *Guard) joinSiblings(a state.Attachment) error {
	siblings := g.attachments.Siblings(a)
	if len(siblings) == 0 {
		return nil
	}
	err := withNetns(a, func(netns *Netns) (err error) {
		for _, nic := range append(siblings, a) {
			err = errors.Join(err, g.steer(nic, netns))
		}
		if a.IsVM() {
			return err
		}
		return errors.Join(err, netns.Do(func(ns.NetNS) error { return loosenReversePathFilter(a.IfName) }))
	})
	if err != nil {
		return fmt.Errorf("prepare the pod's interfaces for sharing their addresses: %w", err)
	}
	return nil
}

// leaveSiblings empties the steering rules of an attachment that is being removed. In newer kernels they would apply to
// the next interface of that name.
func (g *Guard) leaveSiblings(a state.Attachment) {
	if len(g.attachments.Siblings(a)) > 0 {
		_ = withNetns(a, func(netns *Netns) error { return g.steer(a, netns) }) // the interface may be gone
	}
}

// loosenReversePathFilter changes an interface's rp_filter from strict to loose. A pod inherits the setting from its node.
// A strict filter drops all packets for a further interface, because the route to their sender leads through the first.
func loosenReversePathFilter(ifname string) error {
	const strict, loose = "1", "2"
	path := func(name string) string { return filepath.Join(netdev.Sysctls(), "ipv4/conf", name, "rp_filter") }
	for _, name := range []string{"all", ifname} { // the kernel takes the greater value
		value, err := os.ReadFile(path(name))
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(value)) == strict {
			return os.WriteFile(path(ifname), []byte(loose), 0)
		}
	}
	return nil
}
