// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// Interfaces is the part of podif.Interfaces that this package uses.
type Interfaces interface {
	AssignMAC(context.Context, *state.Add) error
	WithLink(context.Context, *state.Add, func(*dhcp.Link) error) error
	WithNodeLink(context.Context, *state.Add, func(*dhcp.Link) error) error
	CopyDHCPReplies(a state.Attachment, others map[string]state.Attachment) (stop func(), err error)
	Reconfigure(a state.Attachment, old, now dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) (routes []dhcp.Route, omitted []string, err error)
	RestoreAddress(a state.Attachment, lease dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) (restored bool, err error)
	SetLifetime(a state.Attachment, addr netip.Prefix, end time.Time) error
	SaveRoutes(a state.Attachment, lease dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) error
}
