// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

const (
	// adoptedReadPause is the least time between two reads of a namespace, since guests can cause any number of questions.
	adoptedReadPause   = 4 * time.Second
	adoptedReadTimeout = 2 * time.Second
)

// adoptedReader returns the addresses that the running VMs of a namespace have adopted. It reads them only once.
type adoptedReader = func() (map[netip.Addr]bool, error)

// IsAdoptedInNamespace reports whether a pod's entry in a namespace lists an address as adopted. The answer may be a few seconds old.
func (r *Reader) IsAdoptedInNamespace(ctx context.Context, namespace string, addr netip.Addr) (bool, error) {
	fresh := sync.OnceValues(func() (map[netip.Addr]bool, error) { return r.readAdopted(ctx, namespace) })
	read, isRecent := r.adopted.LoadOrStore(namespace, fresh)
	if !isRecent {
		time.AfterFunc(adoptedReadPause, func() { r.adopted.Delete(namespace) })
	}
	adopted, err := read.(adoptedReader)()
	return adopted[addr], err
}

func (r *Reader) readAdopted(ctx context.Context, namespace string) (map[netip.Addr]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, adoptedReadTimeout)
	defer cancel()
	pods, err := r.macCandidatesIn(ctx, namespace)
	adopted := map[netip.Addr]bool{}
	for _, pod := range pods {
		networks, _ := r.annotation.Networks(pod) // the controller reports what is unreadable
		for _, key := range networks.Keys() {
			e, _, _ := networks.Entry(key)
			for _, prefix := range e.Adoption.Addrs() {
				adopted[prefix.Addr()] = true
			}
		}
	}
	return adopted, err
}
