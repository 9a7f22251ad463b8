// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// ovn waits until OVN has done its part for a port. If that fails, the error includes the problems
// that the controller has reported on the pod.
type ovn struct {
	vswitch *vswitch.Switch
	pods    *podapi.Reader
	timeout time.Duration
	log     *slog.Logger
	closing sync.WaitGroup // sockets that are being closed
}

// awaitPort waits until the logical port is installed on this node.
func (o *ovn) awaitPort(ctx context.Context, a *state.Add) error {
	wait, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	err := o.vswitch.AwaitInstalled(wait, a.Attachment)
	if err == nil || ctx.Err() != nil {
		return err
	}
	problems, problemsErr := o.pods.Problems(ctx, a)
	if len(problems) > 0 {
		return fmt.Errorf("%w; reported on the pod: %q", err, problems)
	}
	return errors.Join(err, problemsErr)
}

// awaitAddress waits until OVN lets the pod send from its address, so that the network works when
// the pod starts. It fails if the controller reports that another pod has the address. If nobody
// answers ARP, or OVN takes longer, it only logs that, and the pod starts.
func (o *ovn) awaitAddress(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	if a.Source != state.SourcePodLease {
		return nil // the address is for the guest to use
	}
	link, err := dhcp.OpenLink(a.Netns, a.IfName)
	if err != nil {
		return err
	}
	defer o.closing.Go(func() { _ = link.Close() }) // closing takes the kernel longer than all else here
	wait, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	hop, hw, err := dhcp.Reach(wait, link, a.Lease)
	if err == nil {
		return netns.SetNeighbor(a.IfName, hop, hw)
	}
	if ctx.Err() != nil {
		return err
	}
	problems, problemsErr := o.pods.Problems(ctx, a)
	address := fmt.Sprintf("address %s on network ", a.Lease.Addr.Addr())
	for _, p := range problems { // they can be about the address that the pod's former sandbox had
		if strings.HasPrefix(p, reasonAddressInUse+": ") && strings.Contains(p, address) {
			return fmt.Errorf("DHCP server %s has leased an address that another pod has: %q", a.Lease.Server, p)
		}
	}
	o.log.Warn("can't confirm that OVN lets the pod use its address; continuing", "pod", a.Namespace+"/"+a.Pod, "address", a.Lease.Addr, "problems", problems, "err", errors.Join(err, problemsErr))
	return nil
}

// reasonAddressInUse is the reason that the controller reports for a pod whose address another pod has.
const reasonAddressInUse = "AddressInUse"
