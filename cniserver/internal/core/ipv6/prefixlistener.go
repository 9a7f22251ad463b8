// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const (
	// prefixRate and prefixBurst limit the frames that are read at a port, per second and at once. The kernel drops the rest
	// of a flood, once prefixBuffer bytes are waiting.
	prefixRate, prefixBurst = 20, 50
	prefixBuffer            = 32 << 10
)

// Listen begins to read prefixes from the frames that go to an attachment. It must be called before the port can get any. Each
// port needs a socket, because routers may answer a solicitation by unicast.
func (t *Tracker) Listen(a *state.Add) error {
	if a.IPv6 == nil {
		return nil
	}
	a.AdvertisedPrefixes = t.prefixes.coverageOf(a.Attachment).advertised
	return t.listen(a.Attachment)
}

// listen opens an attachment's socket, unless it has one that works. Forget closes it.
func (t *Tracker) listen(a state.Attachment) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.podStateOf(a.Key())
	if n.socket != nil && !n.socket.IsInterfaceGone() {
		return nil
	}
	n.closeSocket()
	socket, err := rawlink.Listen(a.HostIfName, prefixBuffer, prefixFilter())
	if err != nil {
		return fmt.Errorf("listen for router advertisements on interface %s: %w", a.HostIfName, err)
	}
	n.socket = socket
	go t.readPrefixes(a.Key(), socket)
	return nil
}

// closeSocket doesn't wait for the kernel, which takes milliseconds to close a packet socket.
func (n *podState) closeSocket() {
	if n.socket != nil {
		go n.socket.Close()
		n.socket = nil
	}
}

// readPrefixes reads a socket until it is closed.
func (t *Tracker) readPrefixes(key string, socket *rawlink.KernelSocket) {
	pace := rate.NewLimiter(prefixRate, prefixBurst)
	buf := make([]byte, 2048)
	for pace.Wait(context.Background()) == nil {
		n, err := socket.Read(buf)
		if errors.Is(err, unix.ENETDOWN) {
			continue // The interface may come up again.
		}
		if err != nil {
			return
		}
		t.attachments.Contain("frame", key, func() { t.notePrefixes(key, buf[:n]) })
	}
}

// notePrefixes records the prefixes in a frame that went to an attachment, and schedules the syncs that a change calls for.
func (t *Tracker) notePrefixes(key string, frame []byte) {
	a, ok := t.attachments.Get(key) // An edit of the network can change the segment.
	if !ok || a.State == state.Leaving {
		return
	}
	// The node is a pod's DHCPv6 client, and so knows its lease.
	if leased := leasedPrefixes(frame); a.IsVM() && len(leased) > 0 && t.prefixes.noteLeased(key, time.Now(), leased) {
		t.scheduleSync(key, 0)
	}
	if advertised := advertisedPrefixes(frame); len(advertised) > 0 && t.prefixes.noteAdvertised(a.Segment(), time.Now(), advertised) {
		for key, other := range t.attachments.All() {
			if isWatched(other) && other.Segment() == a.Segment() {
				t.scheduleSync(key, ipv6Delay)
			}
		}
	}
}

// LoadPrefixes reads the advertised prefixes that an earlier daemon has saved in a file. It must be called before Run, which keeps
// the file up to date.
func (t *Tracker) LoadPrefixes(file string) {
	if err := t.prefixes.load(file); err != nil {
		t.log.Warn("can't read the saved IPv6 prefixes; learning them again from the routers", "file", file, "err", err)
	}
}
