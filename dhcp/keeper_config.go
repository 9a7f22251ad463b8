// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// KeeperConfig configures a Keeper. Dir and Log are required.
//
// The callbacks are called by Run, or by the method that works on the key. Callbacks for one key are called one at a
// time and in order; those for different keys may run at the same time. Their context ends after half a minute, or when
// a method is called for the same key. That method waits for the callback to return, so OnChange, OnLost, OnUnwritten,
// SetLifetime, Successors and SendRelease must not call methods that change their own key.
type KeeperConfig struct {
	// Dir is the directory of the records, one small file each. Only the Keeper may use it.
	Dir string
	// Root is the path at which this process finds the host's root directory, where the paths of network namespaces
	// start: see InRoot. The records don't depend on it.
	Root string
	// OnChange reports the lease now, which the caller is to use instead of old. The two may differ in anything, even
	// in their times alone. old is the zero Lease if there was none. After an error or a crash, OnChange is called
	// again, with the newest lease. If that has another address than the lease of the failed call, OnLost is first
	// called for that lease.
	OnChange func(ctx context.Context, key string, old, now Lease) error
	// OnLost reports a lease whose address must no longer be used, because it has expired or a server has rejected it.
	// The Keeper goes on trying to get a lease. After an error or a crash, OnLost is called again, unless there is a
	// new lease by then, which OnChange reports. In that call old.Acquired is zero, to show that the old lease may be
	// fully, partly or not at all in use.
	OnLost func(ctx context.Context, key string, lease Lease) error
	// SetLifetime makes the address of a lease last until its Expires, if the interface has that address. now is the Keeper's
	// time. It is called as soon as Run has got or renewed a lease or Resume has taken one over, even while OnChange is failing, and
	// by RefreshLifetime. It must wait for nothing but the kernel. It is not called for guests. Optional.
	SetLifetime func(key string, lease Lease, now time.Time) error
	// OnGone reports, once in the life of a Keeper, that the interface of a lease or its
	// network namespace is gone, or that another namespace has its path. The lease has no
	// address if the client has none at present. OnGone may call Release or Forget for the
	// key. If it does neither, the lease is forgotten when it expires. nil stands for Release.
	OnGone func(ctx context.Context, key string, lease Lease)
	// OnUnwritten reports that a lease in use is only in memory, because it can't be written to disk; err is the
	// reason. The Keeper goes on using the lease and trying to write it. Until that succeeds, OnUnwritten is not called
	// again for the key. Optional.
	OnUnwritten func(ctx context.Context, key string, lease Lease, err error)
	// Successors is called before a RELEASE. It reports who else may be using the lease by now, apart from the Keeper's
	// other keys: see Releasable. After an error it is called again later. nil means that there are no successors.
	Successors func(ctx context.Context, key string, lease Lease) (Successors, error)
	// SendRelease sends a RELEASE that can't be sent from the client's interface, or that was sent there without
	// confirmation that it has left the node. The error is ErrNoOtherWay if there is no other way to send it. A nil
	// SendRelease means that there is none.
	SendRelease func(ctx context.Context, key string, lease Lease) error
	// NeedsSendRelease reports whether a RELEASE from the client's interface could be dropped unnoticed, so that
	// SendRelease is tried first. Optional.
	NeedsSendRelease func(key string) bool
	// Speak calls do with a Link that reaches the DHCP servers of a VM's guest (Client.Guest). That Link is not the
	// client's own interface. Required for such clients.
	Speak func(ctx context.Context, key string, do func(*Link) error) error
	// CheckGuest, if set, lets a client with Guest set keep its address after a NAK or the lease's expiry. It is called for each
	// renewal, and after the expiry at growing intervals until its call of renew succeeds. Only its Verdict ends the lease. The
	// error of renew wraps ErrRefused if the server won't give the client that address, even when asked again after a NAK.
	// If CheckGuest doesn't call renew, Keeper.Renewals counts an unanswered attempt.
	CheckGuest func(ctx context.Context, key string, lease Lease, renew func(context.Context) error) Verdict
	// IsInUse is called before a client takes an IPv4 address other than the one that it is using. If it returns true, the Keeper
	// declines the lease, and looks for another. An error ends the exchange. Optional.
	IsInUse func(ctx context.Context, key string, lease Lease) (bool, error)
	// LongestRenewalWait, if set, makes the Keeper repeat an unanswered renewal sooner than RFC 2131 recommends, which can be hours
	// for a long lease. The waits then grow from a minute to about this limit. It is for callers that report Keeper.Renewals, since
	// only the next attempt shows that an outage is over.
	LongestRenewalWait time.Duration
	// Retransmission changes how DHCPv4 clients repeat their messages while they have no lease. Optional.
	Retransmission Retransmission
	// KeyContext derives the context of the exchanges and callbacks for a key. It must not
	// block, and may call no method of the Keeper but Data. Optional.
	KeyContext func(ctx context.Context, key string) context.Context
	// Uptime returns the time since the node's boot, by which leases end. nil stands for CLOCK_BOOTTIME, which doesn't follow
	// the virtual time of testing/synctest.
	Uptime func() time.Duration
	// OpenLink, if set, opens the interfaces of clients in place of the kernel, as on a simulated network.
	OpenLink func(netns, ifname string) (*Link, error)
	// Metrics is where the Keeper's metrics are registered; nil for nowhere.
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// Client describes the client that gets a lease, and its interface.
type Client struct {
	// Netns is the path of the network namespace below the Keeper's Root; empty for this process's own.
	Netns string
	// IfName is the name of the interface.
	IfName string
	// Guest says that the interface belongs to another network stack, such as the guest of a VM. The Keeper then sends
	// the client's messages through KeeperConfig.Speak. It broadcasts its requests and asks for broadcast answers,
	// because unicast answers would not reach it.
	Guest bool
	// Config holds the client's DHCP settings. HardwareAddr must be the interface's. Selected is called only during the
	// call that it is passed to.
	Config Config
	// Link is the client's interface, if the caller has opened it by Netns and IfName. An Acquire or Discover uses it
	// until it returns, and the caller closes it. If Link is nil, the Keeper opens the interface when it needs to.
	Link *Link
	// Replies is the link on which an Acquire or Discover gets its answers, if it sends on another. Optional.
	Replies *Link
	// LinkID is the interface's Link.ID. If it and Netns are set, the client keeps its lease when the interface gets
	// another hardware address. Otherwise the interface then counts as gone. Optional.
	LinkID string
	// Data is stored in the lease's record for the caller, who reads it with Keeper.Data. Optional.
	Data json.RawMessage
}

// checkLink returns an error if the Link is not the client's interface.
func (c Client) checkLink() error {
	switch l := c.Link; {
	case l == nil:
	case l.raw().Name() != c.IfName:
		return fmt.Errorf("DHCP client for %s: its Link is of interface %s", c.IfName, l.raw().Name())
	case (l.raw().NetnsInode() == "") != (c.Netns == ""):
		return fmt.Errorf("DHCP client for %s in netns %q: its Link is of another netns", c.IfName, c.Netns)
	case !bytes.Equal(l.HardwareAddr(), c.Config.HardwareAddr):
		return fmt.Errorf("DHCP client for %s has hardware address %s, but its Link has %s", c.IfName, c.Config.HardwareAddr, l.HardwareAddr())
	}
	return nil
}
