// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// A new learner begins with the MAC addresses of another node or daemon, and some of these hosts may have moved away unnoticed.
// So it holds a roll call. After a migration, it announces the hosts that answer, since QEMU announces only the NIC's own MAC
// address. A frame in the name of any other would take the traffic from where that host is now.
//
// Silence proves nothing, as the guest may be paused. So the network is asked for the silent hosts, and the learner forgets
// one when it sees the answer arrive.

const (
	// A roll call has rollCallRounds rounds with growing pauses, since OVN may not have enabled the port yet.
	rollCallRounds, rollCallTimeout = 9, time.Minute
	// roundsPerSearch is after how many rounds the network is asked each time.
	roundsPerSearch = 3
	// firstWait is how long an announcement gets to leave the node. The wait for answers grows from it to longestWait.
	firstWait, longestWait = 50 * time.Millisecond, 400 * time.Millisecond
)

// hosts maps MAC addresses to the IP addresses for which they answer.
type hosts = map[string]netip.Addr

// rollCall holds what is left to do in a roll call.
type rollCall struct {
	// silent has the hosts that have yet to answer. It lacks those without a known IP address, which count as present.
	silent hosts
	// unannounced has the MAC addresses that a migration has brought here.
	unannounced []string
}

// keepOnly drops the hosts that the learner has forgotten.
func (c *rollCall) keepOnly(learned []string) {
	maps.DeleteFunc(c.silent, func(mac string, _ netip.Addr) bool { return !slices.Contains(learned, mac) })
	c.unannounced = slices.DeleteFunc(c.unannounced, func(mac string) bool { return !slices.Contains(learned, mac) })
}

func (u *Auditor) holdRollCall(ctx context.Context, a state.Attachment, l *learner, c *rollCall) {
	limited, cancel := context.WithTimeout(a.WithFrameBudget(ctx), rollCallTimeout)
	defer cancel()
	err := u.cfg.Attachments.Panics.Try("check", a.Key(), func() error { return u.runRounds(limited, a, l, c) })
	if err != nil && ctx.Err() == nil && len(c.unannounced) > 0 {
		u.cfg.Log.Warn("can't announce the further MAC addresses of a migrated guest; they are reachable once they send", "key", a.Key(), "err", err)
	}
}

func (u *Auditor) runRounds(ctx context.Context, a state.Attachment, l *learner, c *rollCall) error {
	for round := range rollCallRounds {
		u.update(a.Key(), func(*port) { c.keepOnly(l.macs) })
		if len(c.silent)+len(c.unannounced) == 0 || u.cfg.Attachments.IsReplaced(a) {
			return nil
		}
		if err := c.runRound(ctx, u.cfg.Links, u.cfg.Prober, a, round); err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, firstWait<<round); err != nil {
			return err
		}
	}
	return nil
}

func (c *rollCall) runRound(ctx context.Context, opener links.Opener, prober *probe.Prober, a state.Attachment, round int) error {
	call := probe.RollCall{NIC: a, Hosts: c.silentHosts(), Round: round, Wait: min(firstWait<<round, longestWait), IsUrgent: len(c.unannounced) > 0}
	present, err := prober.CallRoll(ctx, call)
	if err != nil {
		return err
	}
	for _, mac := range present {
		delete(c.silent, mac)
	}
	link, err := links.AsAttachedWorkload(opener, a)
	if err != nil {
		return err
	}
	defer link.Close()
	if err := c.announce(ctx, link); err != nil {
		return err
	}
	if (round+1)%roundsPerSearch != 0 {
		return nil
	}
	return probe.SearchNetwork(ctx, link, a.HardwareAddr(), c.silentHosts())
}

func (c *rollCall) silentHosts() (silent []probe.Neighbor) {
	for mac, addr := range c.silent {
		silent = append(silent, probe.Neighbor{Addr: addr, MAC: hardwareAddr(mac)})
	}
	return silent
}

// announce sends a frame from each host that is present and has yet to be announced.
func (c *rollCall) announce(ctx context.Context, link rawlink.Conn) (err error) {
	c.unannounced = slices.DeleteFunc(c.unannounced, func(mac string) bool {
		if _, isSilent := c.silent[mac]; isSilent {
			return false
		}
		hasLeft, failure := probe.AnnounceMAC(ctx, link, hardwareAddr(mac), firstWait)
		err = cmp.Or(err, failure)
		return hasLeft
	})
	return err
}

// hardwareAddr parses a MAC address that audit.Read has checked.
func hardwareAddr(text string) net.HardwareAddr {
	mac, _ := net.ParseMAC(text)
	return mac
}
