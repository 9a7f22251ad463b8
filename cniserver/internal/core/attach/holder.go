// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// readHolder reads the pod that a rejection names as the holder. server has leased the rejected address, if there is one.
func (s *Attacher) readHolder(ctx context.Context, rejected podevent.Fact, server dhcpservers.Server) (h newaddress.Holder) {
	named := rejected.Holder
	if named == (podevent.Holder{}) {
		return h
	}
	pod, err := s.pods.GetPod(ctx, named.Namespace, named.Pod)
	if apierrors.IsNotFound(err) {
		return newaddress.Holder{State: newaddress.Gone}
	}
	if err != nil { // It is too early to give up.
		return newaddress.Holder{State: newaddress.Leaving, MayHideClientID: true}
	}
	isVM := podnet.VMName(pod) != ""
	e, _, err := s.pods.Annotation().Entry(pod, named.Attachment)
	switch {
	case podend.Completed(pod) || err == nil && !entryHas(e, isVM, rejected):
		h.State = newaddress.Gone
	case pod.DeletionTimestamp != nil || s.isBeingRemoved(pod, named.Attachment):
		h.State = newaddress.Leaving
	}
	if !isVM {
		return h
	}
	h.UID = podnet.UID(pod)
	h.Guest = clientWithAddr(e, rejected.Address)
	h.Problems = entryproblem.Node.Read(s.pods.Annotation().Value(pod))[named.Attachment].Problems
	hasLease := e.Leased().Addr() == rejected.Address && e.DHCP.Server.IsValid() && !duetime.IsDue(time.Now(), e.DHCP.Expires)
	h.MayHideClientID = hasLease && e.DHCP.ClientID == ""
	if server.Addr.IsValid() {
		h.HasServerJustReturned = s.leases.Servers.StatusOf(server).WasSilentAfter(s.leases.Now().Add(-newaddress.DecisionTime))
	}
	return h
}

// clientIDOf returns a DHCP client's identifier in hexadecimal: the configured one, or else that of its MAC address.
func clientIDOf(configured string, mac net.HardwareAddr) string {
	return cmp.Or(configured, "01"+hex.EncodeToString(mac))
}

// clientWithAddr returns the entry, or the lease of its station with an IPv4 address, or the zero Entry if neither has leased that.
func clientWithAddr(e podnet.Entry, addr netip.Addr) podnet.Entry {
	for _, s := range e.Stations {
		if addr.IsValid() && s.Addr.Addr() == addr {
			return standing.StationAsEntry(s)
		}
	}
	if e.Leased().Addr() != addr {
		return podnet.Entry{}
	}
	return e
}

// entryHas reports whether an attachment or one of its stations has what a rejection is about.
func entryHas(e podnet.Entry, isVM bool, rejected podevent.Fact) bool {
	stationHas := func(s podnet.Station) bool {
		mac, _ := net.ParseMAC(s.MAC) // a malformed one matches nothing
		return rejected.Rejects(podevent.Fact{MAC: s.MAC, ClientID: clientIDOf(s.ClientID, mac)})
	}
	return portaddr.OfPort(e, isVM).Has(rejected.Address, isHeld) ||
		rejected.Rejects(podevent.Fact{MAC: e.MAC.String(), ClientID: clientIDOf(e.DHCP.ClientID, e.MAC)}) ||
		slices.ContainsFunc(e.Stations, stationHas)
}

func isHeld(a portaddr.Address) bool { return a.IsUsed() || a.HasGrant() }

// isBeingRemoved reports whether this node is removing an attachment of a pod, and has no newer one.
func (s *Attacher) isBeingRemoved(pod *corev1.Pod, nadKey string) bool {
	return slices.ContainsFunc(s.attachments.OfPod(pod), func(a state.Attachment) bool {
		return a.NADKey == nadKey && a.State == state.Leaving && !s.attachments.IsEntryInherited(a)
	})
}
