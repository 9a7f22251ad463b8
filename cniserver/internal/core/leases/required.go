// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/fault"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// This file ensures that an ADD gets the address that the pod requests with ips.

// errPrefixLength reports a lease of the requested address with another prefix length.
var errPrefixLength = errors.New("correct the prefix length in ips, or leave it out")

// IsAddressMismatch reports whether an ADD has failed because servers offer another address or prefix length than it requests.
func IsAddressMismatch(err error) bool {
	_, other := errors.AsType[*dhcp.OtherAddressError](err)
	return other || errors.Is(err, errPrefixLength)
}

// acquireRequiredAddr acquires the lease of a pod that requests an address. A migration's target takes another address if
// it can't get that one.
func (m *Manager) acquireRequiredAddr(ctx context.Context, a *state.Add, source addressSource) error {
	err := source.acquire(ctx, a)
	if err == nil {
		return m.confirmRequiredAddr(ctx, a)
	}
	if !IsAddressMismatch(err) {
		return err
	}
	if !errors.Is(err, errPrefixLength) {
		err = fmt.Errorf("%w: if no pod, node or other host has that address, reserve %s for MAC address %s on the server, or change ips in the network selection", selection.Blame(err), a.RequiredAddr, a.MAC)
	}
	if !a.IsMigrationTarget() {
		return cnierr.WithCode(types.ErrInvalidNetworkConfig, err)
	}
	m.dropRequiredAddr(ctx, a, fmt.Sprintf("the migration continues without that address: %v", err))
	return source.acquire(ctx, a)
}

// confirmRequiredAddr checks that the ADD's lease has the requested address. The lease may not have come from an offer, so
// checkOffer may not have seen it.
func (m *Manager) confirmRequiredAddr(ctx context.Context, a *state.Add) error {
	switch {
	case matchesRequest(a, a.Lease):
	case a.Offline && a.OVNAnswersGuest(): // the keeper goes on asking for the address
	case a.Offline:
		m.dropRequiredAddr(ctx, a, "the VM starts without a lease, and the guest uses the address that the DHCP server offers later")
	case a.IsMigrationTarget():
		m.dropRequiredAddr(ctx, a, "a migrating guest keeps the address that it has")
	default:
		return cnierr.WithCode(types.ErrInvalidNetworkConfig, prefixLengthError(a, a.Lease))
	}
	return nil
}

// dropRequiredAddr lets the attachment have any address, and reports that.
func (m *Manager) dropRequiredAddr(ctx context.Context, a *state.Add, why string) {
	m.pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.NetworkSelectionIgnored,
		fmt.Sprintf("network selection of %s: the request for %s in ips is ignored: %s", a.Conf.NADName, a.RequiredAddr, why))
	a.RequiredAddr = netip.Addr{}
	a.RequiredPrefix = netip.Prefix{}
}

// matchesRequest reports whether a lease has the address and prefix length that the pod requests, if any.
func matchesRequest(a *state.Add, lease dhcp.Lease) bool {
	if a.RequiredPrefix.IsValid() {
		return lease.Addr == a.RequiredPrefix
	}
	return !a.RequiredAddr.IsValid() || lease.Addr.Addr() == a.RequiredAddr
}

// checkOffer ends an exchange before the REQUEST, and so without a lease, if the prefix length is not the
// requested one, or the ADD's CheckOffer refuses it. The DHCP client checks a requested address.
func checkOffer(a *state.Add, offer dhcp.Lease) error {
	if offer.Addr.Addr() == a.RequiredAddr && !matchesRequest(a, offer) {
		return prefixLengthError(a, offer)
	}
	if a.CheckOffer != nil {
		if err := a.CheckOffer(offer); err != nil {
			return err
		}
	}
	return fault.Inject("offer selected")
}

func prefixLengthError(a *state.Add, offer dhcp.Lease) error {
	// Remedy: [Reserve the requested address](../guides/fixed-address.md) on the DHCP server, or correct the pod's `ips`.
	return fmt.Errorf("requested %s, but DHCP server %s offers %s: %w", a.RequiredPrefix, offer.Server, offer.Addr, errPrefixLength)
}

// lostLeaseAdvice returns the text to append to the Event about a lost lease if the pod requests a specific address.
func lostLeaseAdvice(a state.Attachment) string {
	if !a.RequiredAddr.IsValid() {
		return ""
	}
	return fmt.Sprintf("; the pod requests %s with ips, and accepts no other address", a.RequiredAddr)
}
