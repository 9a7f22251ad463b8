// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"cmp"
	"context"
	"maps"
	"net"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
)

const (
	renewalsAtOnce     = 8
	longestRenewalTurn = time.Second
)

// RenewForGuest tries once to renew the lease of a guest or station, as dhcp.Keeper.RenewForGuest does. The request comes from the
// node's own port, so it can't divert the frames of a guest that is just migrating.
func (m *Manager) RenewForGuest(ctx context.Context, a state.Attachment, mac net.HardwareAddr, lease dhcp.Lease) (dhcp.Lease, error) {
	done := m.renewals.Wait(ctx, a.Segment())
	defer done()
	identity := cmp.Or(lease.GuestIdentity, identityOf(lease, nil)) // The records of v0.5.0 and earlier have none.
	client := adaptToSegment(a, clientWithIdentity(mac, identity))
	var replies *dhcp.Link
	if client.OVNRelay { // OVN's relay sends every answer to the guest's MAC address.
		link, err := podif.OpenPodEnd(a)
		if err != nil {
			return dhcp.Lease{}, err
		}
		defer link.Close()
		replies = link
	}
	renewed, err := m.keeper.RenewForGuest(ctx, a.Key(), client, lease, replies, dhcp.RegainInUse)
	renewed.GuestIdentity = identity
	return renewed, err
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
