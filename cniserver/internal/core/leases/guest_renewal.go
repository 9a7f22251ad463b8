// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"cmp"
	"context"
	"maps"
	"net"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

const (
	renewalsAtOnce     = 8
	longestRenewalTurn = time.Second
)

// GuestRequest is a request for the lease of a guest or station.
type GuestRequest struct {
	MAC    net.HardwareAddr
	Lease  dhcp.Lease
	Regain dhcp.Regain
	// Decisive says that the guest loses its address if no answer comes, so that no retransmission may be skipped.
	Decisive  bool
	OnRefusal dhcpreply.OnRefusal
}

// In passes Decisive and OnRefusal on to package dhcp, whose public functions have no parameters for them.
func (r GuestRequest) In(ctx context.Context) context.Context {
	if r.Decisive {
		ctx = framebudget.Persistent(ctx)
	}
	return r.OnRefusal.In(ctx)
}

// RenewForGuest tries once to renew a lease, as dhcp.Keeper.RenewForGuest does. The request goes through guestsPort, or else comes
// from the node's own port, where it can't divert the frames of a guest that is just migrating.
func (m *Manager) RenewForGuest(ctx context.Context, a state.Attachment, r GuestRequest, guestsPort *dhcp.Link) (renewed dhcp.Lease, err error) {
	ctx = m.Servers.Observe(r.In(ctx), a.Segment())
	identity := cmp.Or(r.Lease.GuestIdentity, identityOf(r.Lease, nil)) // Records up to format 5 have none.
	client := adaptToSegment(a, clientWithIdentity(r.MAC, identity))
	if guestsPort != nil {
		renewed, err = m.keeper.RenewAsGuest(ctx, guestsPort, client, r.Lease, r.Regain)
	} else {
		renewed, err = m.renewFromNodePort(ctx, a, client, r)
	}
	renewed.GuestIdentity = identity
	return renewed, err
}

func (m *Manager) renewFromNodePort(ctx context.Context, a state.Attachment, client dhcp.Config, r GuestRequest) (dhcp.Lease, error) {
	done := m.renewals.Wait(ctx, a.Segment())
	defer done()
	var replies *dhcp.Link
	if client.OVNRelay { // OVN's relay sends every answer to the guest's MAC address.
		link, err := podif.OpenPodEnd(a)
		if err != nil {
			return dhcp.Lease{}, err
		}
		defer link.Close()
		replies = link
	}
	return m.keeper.RenewForGuest(ctx, a.Key(), client, r.Lease, replies, r.Regain)
}

// identityOf returns the identity of a lease's client, which has sent further options.
func identityOf(lease dhcp.Lease, further map[uint8][]byte) string {
	options := map[uint8][]byte{dhcpidentity.ClientID: lease.ClientID, dhcpidentity.HostName: []byte(lease.HostName)}
	maps.Copy(options, further)
	return dhcpidentity.Encode(options)
}

// clientWithIdentity returns a client that sends exactly the options of an identity, even an invalid host name.
func clientWithIdentity(mac net.HardwareAddr, identity string) dhcp.Config {
	options := dhcpidentity.Decode(identity)
	cfg := dhcp.Config{
		HardwareAddr: mac,
		ClientID:     append([]byte{}, options[dhcpidentity.ClientID]...), // nil would stand for the default.
		HostName:     string(options[dhcpidentity.HostName]),
		Options:      options,
		Lenient:      true,
	}
	delete(options, dhcpidentity.ClientID)
	delete(options, dhcpidentity.HostName)
	return cfg
}
