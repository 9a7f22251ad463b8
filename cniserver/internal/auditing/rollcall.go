// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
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

// unassignedAddr is the target of the ARP probes that announce a MAC address. No host may have it (RFC 3927, 2.1).
var unassignedAddr = netip.MustParseAddr("169.254.0.0")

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
		if err := c.runRound(ctx, u.cfg.Links, a, round); err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, firstWait<<round); err != nil {
			return err
		}
	}
	return nil
}

func (c *rollCall) runRound(ctx context.Context, opener links.Opener, a state.Attachment, round int) error {
	for _, ipv6 := range []bool{false, true} {
		if err := c.askWorkload(ctx, opener, a, ipv6, min(firstWait<<round, longestWait)); err != nil {
			return err
		}
	}
	if err := opener.CheckGuestAttached(a); err != nil { // The guest may have migrated on.
		return err
	}
	link, _, err := opener.AsWorkload(a, rawlink.Options{})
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
	return c.askNetwork(ctx, link, a.HardwareAddr())
}

// askWorkload asks the silent hosts of one IP family. It goes by MAC addresses, since another host may have the IP address now.
func (c *rollCall) askWorkload(ctx context.Context, opener links.Opener, a state.Attachment, ipv6 bool, wait time.Duration) error {
	asked := maps.Clone(c.silent)
	maps.DeleteFunc(asked, func(_ string, addr netip.Addr) bool { return addr.Is6() != ipv6 })
	if len(asked) == 0 {
		return nil
	}
	link, err := opener.ToGuest(a.HostIfName, rawlink.Options{IPv6: ipv6})
	if err != nil {
		return err
	}
	defer func() { go link.Close() }() // Closing takes the kernel long, and the announcements are waiting.
	for mac, addr := range asked {
		frame := question(link.HardwareAddr(), addr)
		copy(frame, hardwareAddr(mac))
		if err := link.Send(frame); err != nil {
			return err
		}
	}
	err = rawlink.Await(ctx, link, wait, func(frame []byte) bool {
		source := net.HardwareAddr(frame[6:12]).String()
		delete(c.silent, source)
		delete(asked, source)
		return len(asked) == 0
	})
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return nil
	}
	return err
}

// announce sends an ARP probe, which passes every policy, from each host that is present and has yet to be announced.
func (c *rollCall) announce(ctx context.Context, link rawlink.Conn) (err error) {
	c.unannounced = slices.DeleteFunc(c.unannounced, func(mac string) bool {
		if _, isSilent := c.silent[mac]; isSilent {
			return false
		}
		hasLeft, failure := rawlink.SendAndWatch(ctx, link, question(hardwareAddr(mac), unassignedAddr), firstWait)
		err = cmp.Or(err, failure)
		return hasLeft
	})
	return err
}

// askNetwork asks for the silent hosts, unless that would make other frames wait.
func (c *rollCall) askNetwork(ctx context.Context, link rawlink.Conn, own net.HardwareAddr) error {
	for _, addr := range c.silent {
		if !framebudget.From(ctx).TakeSpareTurn() {
			return nil
		}
		if err := link.Send(question(own, addr)); err != nil {
			return err
		}
	}
	return nil
}

// question returns an ARP probe or a neighbor solicitation for an address. The host's subnet is unknown, so its reverse path
// filter might drop an ordinary request.
func question(sender net.HardwareAddr, addr netip.Addr) []byte {
	if addr.Is6() {
		return ether.SolicitationFrame(sender, ether.LinkLocal(sender), addr)
	}
	return ether.ARPRequest(sender, netip.IPv4Unspecified(), addr)
}

// hardwareAddr parses a MAC address that audit.Read has checked.
func hardwareAddr(text string) net.HardwareAddr {
	mac, _ := net.ParseMAC(text)
	return mac
}
