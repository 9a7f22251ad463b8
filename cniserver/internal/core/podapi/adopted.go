// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// adoptedReadPause is the least time between two reads of a namespace, since guests can cause any number of questions.
	adoptedReadPause   = 4 * time.Second
	adoptedReadTimeout = 2 * time.Second
)

// adoptedReader returns the entries of each pod in a namespace that has adopted addresses. It reads them only once.
type adoptedReader = func() ([][]podnet.Entry, error)

// IsPartner reports whether a MAC address belongs to a VM in an attachment's namespace that has adopted an address on the same link.
// The answer may be a few seconds old.
func (r *Reader) IsPartner(ctx context.Context, a state.Attachment, addr netip.Addr, mac net.HardwareAddr) (bool, error) {
	fresh := sync.OnceValues(func() ([][]podnet.Entry, error) { return r.readAdopted(ctx, a.Namespace) })
	read, isRecent := r.adopted.LoadOrStore(a.Namespace, fresh)
	if !isRecent {
		time.AfterFunc(adoptedReadPause, func() { r.adopted.Delete(a.Namespace) })
	}
	pods, err := read.(adoptedReader)()
	hasAddr := func(e podnet.Entry) bool { return e.NIC.SameLink(a.Link()) && e.Adoption.Grants(addr) }
	hasMAC := func(e podnet.Entry) bool { return e.NIC.SameLink(a.Link()) && slices.Equal(e.MAC, mac) }
	return slices.ContainsFunc(pods, func(entries []podnet.Entry) bool {
		return slices.ContainsFunc(entries, hasAddr) && slices.ContainsFunc(entries, hasMAC) // Linux answers on all its NICs
	}), err
}

func (r *Reader) readAdopted(ctx context.Context, namespace string) (adopting [][]podnet.Entry, err error) {
	ctx, cancel := context.WithTimeout(ctx, adoptedReadTimeout)
	defer cancel()
	pods, err := r.macCandidatesIn(ctx, namespace)
	for _, pod := range pods {
		var entries []podnet.Entry
		networks, _ := r.annotation.Networks(pod) // the controller reports what is unreadable
		for _, key := range networks.Keys() {
			e, _, _ := networks.Entry(key)
			entries = append(entries, e)
		}
		if slices.ContainsFunc(entries, func(e podnet.Entry) bool { return len(e.Adoption.Addrs()) > 0 }) {
			adopting = append(adopting, entries)
		}
	}
	return adopting, err
}
