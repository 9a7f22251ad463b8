// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// A NIC takes baseChecks newcomers a minute, and checksPerStation more for each station that is granted.
	baseChecks, checksPerStation = 4, 2
	// A rejected MAC address is ignored for firstRetry. If it is in use, that time doubles up to longestRetry. The node doesn't
	// learn when a conflict ends, so the client may then have to wait that long, and for its own next request.
	firstRetry, longestRetry = 10 * time.Second, 2 * time.Minute
	// reportInterval is the time between two Events about the same rejection.
	reportInterval = 5 * time.Minute
	// maxRejections is how many rejected MAC addresses a NIC remembers.
	maxRejections = 16
	// recheckInterval is the time between two checks of a station's MAC address while the gateway is not known.
	recheckInterval = time.Minute
)

// rejection is a MAC address that a NIC has rejected.
type rejection struct {
	mac string
	// retry is the end of the time for which it is ignored, and inUse counts how often it was found in use.
	retry time.Time
	inUse int
	// message is that of the last Event, and reported its time.
	message  string
	reported time.Time
}

// Check asks whether a gateway or a server has a MAC address.
type Check struct {
	MAC string
	// Addr is the station's own address, or the zero Addr.
	Addr netip.Addr
}

// CheckResult answers a Check.
type CheckResult struct {
	// UsedBy describes the host with the MAC address, and is empty if there is none. Final says that all hosts are known.
	UsedBy string
	Final  bool
	Err    error
}

// OnNewClient handles a request for a lease from a MAC address that is not the NIC's own.
func (n *NIC) OnNewClient(now time.Time, mac string, frame []byte) {
	if n.find(mac) != nil || n.findNewcomer(mac) != nil || len(n.newcomers) >= n.limit {
		return // the client will repeat its request
	}
	if r := n.rejectionOf(mac); r != nil && now.Before(r.retry) {
		return
	}
	if (podnet.Station{MAC: mac, State: podnet.StateOpen}).Validate() != nil {
		n.rejectInUse(now, mac, rejected(mac, errors.New("no DHCP client can have this MAC address")))
		return
	}
	n.newcomers = append(n.newcomers, &Request{MAC: mac, Frame: frame})
}

// Rejection returns why a MAC address was last rejected, or "" if it wasn't or has become a station since.
func (n *NIC) Rejection(mac string) string {
	if r := n.rejectionOf(mac); r != nil && n.find(mac) == nil {
		return r.message
	}
	return ""
}

// beginCheck returns the next Check, or nil.
func (n *NIC) beginCheck(now time.Time) *Check {
	if n.checking {
		return nil
	}
	for len(n.newcomers) > 0 && len(n.stations) < n.limit {
		mac := n.newcomers[0].MAC
		if n.checks.take(now) {
			n.checking = true
			return &Check{MAC: mac}
		}
		n.rejectForNow(now, mac, fmt.Errorf("the NIC has had %d new DHCP clients within a minute, which is the limit", n.checks.limit))
	}
	for _, s := range n.stations {
		if isDue(now, s.recheckAt) {
			n.checking = true
			return &Check{MAC: s.MAC, Addr: s.Port.Lease.Addr.Addr()}
		}
	}
	return nil
}

// FinishCheck handles the result of a Check. A newcomer whose MAC address is free becomes a station.
func (n *NIC) FinishCheck(now time.Time, c Check, result CheckResult) {
	n.checking = false
	s := n.find(c.MAC)
	switch {
	case result.UsedBy != "":
		n.rejectInUse(now, c.MAC, rejected(c.MAC, fmt.Errorf("its MAC address is in use by %s; give the client another MAC address", result.UsedBy)))
		return
	case s != nil:
	case n.findNewcomer(c.MAC) == nil, len(n.stations) >= n.limit: // it was removed during the check
		return
	case result.Err != nil:
		n.rejectForNow(now, c.MAC, fmt.Errorf("its MAC address can't be checked: %w", result.Err))
		return
	default:
		s = n.add(now, state.Station{MAC: c.MAC, Port: watcher.NewState(now)})
		s.request = n.findNewcomer(c.MAC)
		n.dropNewcomer(c.MAC)
	}
	s.recheckAt = time.Time{}
	if !result.Final {
		s.recheckAt = now.Add(recheckInterval)
	}
}

// applyAdmission handles the controller's answer, which may be nil.
func (n *NIC) applyAdmission(now time.Time, answer *podnet.Admission) {
	for _, s := range slices.Clone(n.stations) {
		if offer := answer.Takeover(s.MAC); !offer.IsZero() {
			n.onTakeoverOffered(now, s, offer, answer.Rejection(s.MAC))
			continue
		}
		s.takeover = takeover.Progress{}
		if why := answer.Rejection(s.MAC); why != "" {
			n.rejectInUse(now, s.MAC, why)
			continue
		}
		s.conflicts = answer.HasConflict(s.MAC)
		if !s.Admitted && answer.Admits(s.MAC) {
			s.Admitted, s.lastLeased, n.changed = true, now, true
			n.reportLease(s) // a fast client has its lease already
		}
	}
}

func rejected(mac string, why error) string {
	return fmt.Sprintf("nested DHCP client %s is rejected: %v", mac, why)
}

// rejectForNow rejects a newcomer for a reason that may end at any moment.
func (n *NIC) rejectForNow(now time.Time, mac string, why error) {
	n.reject(now, mac, rejected(mac, why)).retry = now.Add(firstRetry)
}

// rejectInUse rejects a newcomer or removes a station, because the guest can't have its MAC address.
func (n *NIC) rejectInUse(now time.Time, mac, message string) {
	if s := n.find(mac); s != nil {
		n.remove(s)
	}
	r := n.reject(now, mac, message)
	r.retry = now.Add(min(firstRetry<<min(r.inUse, 8), longestRetry))
	r.inUse++
}

// reject remembers and reports a rejection.
func (n *NIC) reject(now time.Time, mac, message string) *rejection {
	n.dropNewcomer(mac)
	if n.rejectionOf(mac) == nil {
		n.rejections = append(n.rejections[max(0, len(n.rejections)-maxRejections+1):], rejection{mac: mac})
	}
	r := n.rejectionOf(mac)
	if r.message == message && now.Sub(r.reported) < reportInterval {
		return r
	}
	if n.warn(now, mac, watcher.Event{Reason: podevent.StationRejected, Message: message}) {
		r.message, r.reported = message, now
	}
	return r
}

// rejectionOf returns the remembered rejection of a MAC address, or nil.
func (n *NIC) rejectionOf(mac string) *rejection {
	i := slices.IndexFunc(n.rejections, func(r rejection) bool { return r.mac == mac })
	if i < 0 {
		return nil
	}
	return &n.rejections[i]
}

// findNewcomer returns the request of the newcomer with a MAC address, or nil.
func (n *NIC) findNewcomer(mac string) *Request {
	i := slices.IndexFunc(n.newcomers, func(r *Request) bool { return r.MAC == mac })
	if i < 0 {
		return nil
	}
	return n.newcomers[i]
}

func (n *NIC) dropNewcomer(mac string) {
	n.newcomers = slices.DeleteFunc(n.newcomers, func(r *Request) bool { return r.MAC == mac })
}

// OVN drops the request by which a station becomes known, and clients wait for seconds before they repeat it: kube-vip waits
// for five. So the node sends that request again once the station is admitted, until it is seen to leave the node.

// maxResends is how often the node sends a station's first request.
const maxResends = 10

// Request is the frame with which a client has asked for a lease before it was a station.
type Request struct {
	MAC   string
	Frame []byte

	resends int
}

// beginResends returns the requests that have to be sent now.
func (n *NIC) beginResends() (requests []Request) {
	for _, s := range n.stations {
		if !s.Admitted || s.request == nil {
			continue
		}
		if !s.hasLease() {
			requests = append(requests, *s.request)
		}
		s.request = nil
	}
	return requests
}

// FinishResend records whether a request has left the node.
func (n *NIC) FinishResend(r Request, hasLeft bool) {
	r.resends++
	if s := n.find(r.MAC); s != nil && s.Admitted && !hasLeft && r.resends < maxResends {
		s.request = &r
	}
}
