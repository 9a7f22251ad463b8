// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// state says what the lease of a record is for.
type state string

const (
	// held: the client may have the lease, but the Keeper does not renew it. It is a
	// requested offer, a lease of Discover, or one that waits for an Acquire after a Move.
	held state = "held"
	// bound: in use, and renewed in time.
	bound state = "bound"
	// lost: the client looks for a new lease. Lease is the one to ask for, if any.
	lost state = "lost"
	// releasing: to be given back.
	releasing state = "releasing"
)

// record is all that outlives the process: one client and its lease.
type record struct {
	State  state    `json:"state"`
	Client identity `json:"client"`
	Lease  *Lease   `json:"lease,omitempty"`
	// Notified is the lease that the caller uses, as far as the Keeper knows:
	// it was returned to the caller, or a callback about it has succeeded. It
	// has no time Acquired while an OnLost about it has begun, but not succeeded.
	Notified *Lease `json:"told,omitempty"`
	// Attempted is a lease with another address than Notified's. An OnChange about it has begun,
	// but not succeeded: the caller may use it, too.
	Attempted *Lease `json:"attempted,omitempty"`
}

// UnmarshalJSON implements json.Unmarshaler. It returns an error for what can't be a record.
func (r *record) UnmarshalJSON(b []byte) error {
	type plain record
	var p plain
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
	*r = record(p)
	return nil
}

// usable returns the lease that may be used; nil if there is none.
func (r record) usable() *Lease {
	if r.State == bound {
		return r.Lease
	}
	return nil
}

// live returns the lease that may be used now; false if there is none.
func (r record) live(now time.Time) (Lease, bool) {
	if r.usable() == nil || r.Lease.expired(now) {
		return Lease{}, false
	}
	return *r.Lease, true
}

// notified reports whether the caller knows the lease that it may use, or that there is
// none. Two leases are the same if their granted requests were sent at the same time.
func (r record) notified() bool {
	if r.State == held || r.State == releasing {
		return true // the caller itself asked for this state
	}
	now := r.usable()
	if r.abandoned() != nil {
		return false
	}
	if now == nil || r.Notified == nil {
		return now == r.Notified
	}
	return now.Acquired.Equal(r.Notified.Acquired)
}

// abandoned returns the lease that the caller has to stop using, if it has begun to; nil if there is none.
func (r record) abandoned() *Lease {
	if now := r.usable(); r.Attempted != nil && now != nil && now.Addr == r.Attempted.Addr {
		return nil
	}
	return r.Attempted
}

// unexpired returns the record's lease if the client may still have it at the server.
func (r record) unexpired(now time.Time) *Lease {
	if r.Lease == nil || r.Lease.expired(now) {
		return nil
	}
	return r.Lease
}

// identity is a Client as it is on disk. NetnsID identifies the network
// namespace itself; Netns is only a path.
type identity struct {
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

func newIdentity(c Client, netnsID string) identity {
	cfg := c.Config.withDefaults()
	id := identity{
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

func (id identity) config() Config {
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

// nothing returns the Lease of a client that has none. Only the client's own fields are set.
func (id identity) nothing() Lease {
	return Lease{HardwareAddr: []byte(id.HardwareAddr), ClientID: id.ClientID, HostName: id.HostName}
}

// at reports whether the client is on this interface.
func (id identity) at(netns, netnsID, ifname string) bool {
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
