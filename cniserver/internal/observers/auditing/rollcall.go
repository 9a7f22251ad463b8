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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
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

// A quiet host looks like one that is gone. So the node asks the hosts that are about to be displaced from a port's table. The
// learner sees an answer like any other frame, and keeps the host or learns it again.

// doubtRounds lets a host get both kinds of request that a probe.RollCall has.
const doubtRounds = 2

// doubts passes the hosts that come into doubt from a learner to askDoubted.
type doubts struct {
	known   []string
	unasked chan probe.Neighbor
}

func newDoubts() *doubts { return &doubts{unasked: make(chan probe.Neighbor, 2*audit.MaxMACs)} }

// follow queues the hosts that have come into doubt since its last call. It never waits, so in a flood some are not asked.
func (d *doubts) follow(table sampler.MACTable) {
	for _, mac := range table.Doubted {
		addr, canBeAsked := table.Addrs[mac]
		if canBeAsked && !slices.Contains(d.known, mac) && len(d.unasked) < cap(d.unasked) {
			d.unasked <- probe.Neighbor{Addr: addr, MAC: hardwareAddr(mac)}
		}
	}
	d.known = table.Doubted
}

// take waits for hosts to ask. It returns none if ctx ends.
func (d *doubts) take(ctx context.Context) (doubted []probe.Neighbor) {
	for len(doubted) == 0 || len(d.unasked) > 0 {
		select {
		case <-ctx.Done():
			return nil
		case host := <-d.unasked:
			doubted = append(doubted, host)
		}
	}
	return doubted
}

// askDoubted asks the hosts in doubt until ctx ends.
func (u *Auditor) askDoubted(ctx context.Context, a state.Attachment, d *doubts) {
	for doubted := d.take(ctx); doubted != nil; doubted = d.take(ctx) {
		err := u.cfg.Attachments.Panics.Try("check", a.Key(), func() error { return u.askHosts(a.WithFrameBudget(ctx), a, doubted) })
		if err != nil && ctx.Err() == nil {
			u.cfg.Log.Debug("can't ask the hosts behind a port in audit mode; the quiet ones may be displaced", "key", a.Key(), "err", err)
		}
	}
}

func (u *Auditor) askHosts(ctx context.Context, a state.Attachment, silent []probe.Neighbor) error {
	for round := range doubtRounds {
		present, err := u.cfg.Prober.CallRoll(ctx, probe.RollCall{NIC: a, Hosts: silent, Round: round, Wait: firstWait})
		if err != nil {
			return err
		}
		silent = slices.DeleteFunc(silent, func(host probe.Neighbor) bool { return slices.Contains(present, host.MAC.String()) })
	}
	return nil
}
