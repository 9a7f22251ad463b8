// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// recordState says what the Keeper does with the lease of a record.
type recordState string

const (
	// held: the client may have the lease, but the Keeper does not renew it. It is a
	// requested offer, a lease of Discover, or one that waits for an Acquire after a Move.
	held recordState = "held"
	// bound: the lease is in use, and the Keeper renews it.
	bound recordState = "bound"
	// lost: the client looks for a new lease. Lease is the one to ask for, if any.
	lost recordState = "lost"
	// releasing: the Keeper has yet to send the RELEASE.
	releasing recordState = "releasing"
)

// leaseRecord is what the Keeper stores on disk for a key: one client and its lease.
type leaseRecord struct {
	State  recordState  `json:"state"`
	Client storedClient `json:"client"`
	Lease  *Lease       `json:"lease,omitempty"`
	// Notified is the lease that the caller uses, as far as the Keeper knows: it was returned to the caller, or a
	// callback about it has succeeded. Its Acquired is zero while an OnLost for it has begun but not succeeded.
	Notified *Lease `json:"told,omitempty"`
	// Attempted is a lease with another address than Notified's, for which OnChange was called but has not succeeded.
	// The caller may be using this lease too.
	Attempted *Lease `json:"attempted,omitempty"`
	// LossCause is the result of Keeper.LossCause.
	LossCause string `json:"loss_cause,omitempty"`
	// hasLifetime says that the caller limits the address to the time of its lease: see recordOnDisk.
	hasLifetime bool
}

// MarshalJSON implements json.Marshaler.
func (r leaseRecord) MarshalJSON() ([]byte, error) { return json.Marshal(r.onDisk()) }

// UnmarshalJSON implements json.Unmarshaler. It returns an error for what can't be a record.
func (r *leaseRecord) UnmarshalJSON(b []byte) error {
	var p recordOnDisk
	if err := json.Unmarshal(b, &p); err != nil {
		return err
	}
	switch {
	case p.State != held && p.State != bound && p.State != lost && p.State != releasing:
		return fmt.Errorf("unknown state %q", p.State)
	case p.Client.NetnsID == "" || p.Client.IfName == "" || len(p.Client.HardwareAddr) != 6:
		return errors.New("client without interface or hardware address")
	case p.Lease == nil && p.State != lost:
		return errors.New("no lease")
	}
	*r = p.record()
	return nil
}

// boundLease returns the lease if it is in use (state bound), and otherwise nil.
func (r leaseRecord) boundLease() *Lease {
	if r.State == bound {
		return r.Lease
	}
	return nil
}

// currentLease returns the lease if it is in use (state bound) and has not expired.
func (r leaseRecord) currentLease(now time.Time) (Lease, bool) {
	if r.boundLease() == nil || r.Lease.expired(now) {
		return Lease{}, false
	}
	return *r.Lease, true
}

// wasLeaseChangeReported reports whether the Keeper's user has been told of the current lease, or that there is none.
// Two leases are the same if they have the same Acquired and Refusal.
func (r leaseRecord) wasLeaseChangeReported() bool {
	if r.State == held || r.State == releasing {
		return true // the caller itself asked for this state
	}
	now := r.boundLease()
	if r.obsoleteAttemptedLease() != nil {
		return false
	}
	if now == nil || r.Notified == nil {
		return now == r.Notified
	}
	return now.Acquired.Equal(r.Notified.Acquired) && now.Refusal == r.Notified.Refusal
}

// obsoleteAttemptedLease returns the lease of a failed OnChange call if the client no longer has that address, and
// otherwise nil. The caller may have begun to use that lease, and has to stop.
func (r leaseRecord) obsoleteAttemptedLease() *Lease {
	if now := r.boundLease(); r.Attempted != nil && now != nil && now.Addr == r.Attempted.Addr {
		return nil
	}
	return r.Attempted
}

// unexpiredLease returns the record's lease, in any state, unless it has expired. The server may still have it.
func (r leaseRecord) unexpiredLease(now time.Time) *Lease {
	if r.Lease == nil || r.Lease.expired(now) {
		return nil
	}
	return r.Lease
}

// storedClient is a Client as it is on disk. NetnsID identifies the network namespace itself; Netns is only a path.
type storedClient struct {
	Netns        string             `json:"netns,omitempty"`
	NetnsID      string             `json:"place"`
	IfName       string             `json:"ifname"`
	HardwareAddr hexBytes           `json:"hardware_addr"`
	ClientID     hexBytes           `json:"client_id"`
	HostName     string             `json:"host_name,omitempty"`
	Options      map[uint8]hexBytes `json:"options,omitempty"`
	Request      hexBytes           `json:"request"`
	Probe        bool               `json:"probe,omitempty"`
	Guest        bool               `json:"guest,omitempty"`
	IPv6         bool               `json:"ipv6,omitempty"`
	RequiredAddr netip.Addr         `json:"required_addr,omitzero"`
	Lenient      bool               `json:"lenient,omitempty"`
	OVNRelay     bool               `json:"ovn_relay,omitempty"`
	LinkID       string             `json:"link_id,omitempty"`
	// Data is Client.Data.
	Data json.RawMessage `json:"data,omitempty"`
}

func newStoredClient(c Client, netnsID string) storedClient {
	cfg := c.Config.withDefaults()
	id := storedClient{
		Netns: c.Netns, NetnsID: netnsID, IfName: c.IfName,
		HardwareAddr: hexBytes(cfg.HardwareAddr), ClientID: cfg.ClientID, HostName: cfg.HostName,
		Options: map[uint8]hexBytes{}, Request: cfg.Request, Probe: cfg.Probe, Guest: c.Guest, IPv6: cfg.IPv6, Data: c.Data,
		RequiredAddr: cfg.RequiredAddr, Lenient: cfg.Lenient, OVNRelay: cfg.OVNRelay, LinkID: c.LinkID,
	}
	for code, value := range cfg.Options {
		id.Options[code] = value
	}
	return id
}

func (id storedClient) config() Config {
	cfg := Config{
		HardwareAddr: []byte(id.HardwareAddr), ClientID: id.ClientID, HostName: id.HostName,
		Options: map[uint8][]byte{}, Request: id.Request, Probe: id.Probe, IPv6: id.IPv6,
		RequiredAddr: id.RequiredAddr, Lenient: id.Lenient, OVNRelay: id.OVNRelay,
	}
	for code, value := range id.Options {
		cfg.Options[code] = value
	}
	return cfg
}

// leaseWithoutAddr returns a Lease without an address, in which only the fields that identify the client are set.
func (id storedClient) leaseWithoutAddr() Lease {
	return Lease{HardwareAddr: []byte(id.HardwareAddr), ClientID: id.ClientID, HostName: id.HostName}
}

// isOnInterface reports whether the client is on the given interface.
func (id storedClient) isOnInterface(netns, netnsID, ifname string) bool {
	return id.Netns == netns && id.NetnsID == netnsID && id.IfName == ifname
}

// hexBytes are hexadecimal text in JSON, not base64.
type hexBytes []byte

// MarshalText implements encoding.TextMarshaler.
func (h hexBytes) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h), nil }

// UnmarshalText implements encoding.TextUnmarshaler. Empty text becomes an empty slice, not nil: see Config.Request.
func (h *hexBytes) UnmarshalText(b []byte) (err error) {
	*h, err = hex.AppendDecode([]byte{}, b)
	return err
}

// The servers are asked outdatedTries times about a record that may be outdated, and have outdatedWait for each answer.
const outdatedTries, outdatedWait = 2, 2 * time.Second

// saveRecord replaces the stored record of a lease. If it can't be written to disk, it is kept in memory. The client
// has the lease either way, and continuing from the old record would only repeat exchanges that are done.
func (k *Keeper) saveRecord(e *keyState, r leaseRecord) {
	r.hasLifetime = k.setsLifetime(r)
	began, err := k.records.Keep(e.key, r)
	p := &e.retry
	if err == nil || began {
		p.unwrittenReported = false
	}
	p.unwrittenPending = err != nil && !p.unwrittenReported && r.boundLease() != nil && k.cfg.OnUnwritten != nil
}

// deleteRecord deletes the stored record of a lease. If its file can't be removed now, the store does that later.
func (k *Keeper) deleteRecord(key string) { _ = k.records.Delete(key) }

// reportUnwrittenLease calls OnUnwritten for a lease that is still only in memory, unless it has done so already.
func (k *Keeper) reportUnwrittenLease(lock *keyLock, r leaseRecord) {
	if !lock.entry.retry.unwrittenPending || lock.ctx.Err() != nil {
		return
	}
	lock.entry.retry.unwrittenPending = false
	lease, err := r.boundLease(), k.records.Failure(lock.key)
	if lease == nil || err == nil {
		return
	}
	lock.entry.retry.unwrittenReported = true
	ctx, cancel := context.WithTimeout(lock.ctx, callbackTimeout)
	defer cancel()
	k.cfg.OnUnwritten(ctx, lock.key, *lease, err)
}

// mayBeOutdated reports whether a lease in use had expired when its record was read. The previous Keeper may have renewed it while
// the disk was full.
func (k *Keeper) mayBeOutdated(r leaseRecord) bool {
	return r.State == bound && !r.Client.Guest && r.Lease.expired(k.started)
}

// checkOutdatedRecord ends such a lease unless a server extends it.
func (k *Keeper) checkOutdatedRecord(lock *keyLock, r leaseRecord) {
	lease, err := k.withConn(lock, r, r.Lease.Addr.Addr(), func(c conn) (lease Lease, err error) {
		for range outdatedTries {
			lease, err = renewLease(framebudget.Urgent(lock.ctx), c, r.Client.config(), k.exchangeOptions(), *r.Lease, true, outdatedWait)
			if !errors.Is(err, rawlink.ErrNoAnswer) {
				break
			}
		}
		return lease, err
	})
	switch {
	case err == nil:
		k.metrics.countRenewal(renewalProlonged)
		k.markBound(lock, r, lease)
	case lock.ctx.Err() == nil:
		k.markExpired(lock, r)
	}
}
