// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// A port that still misses broadcasts is repaired again after minRepairWait. The wait then doubles up to
// maxRepairWait, since each repair costs ovn-northd a full recompute.
const (
	minRepairWait = time.Second
	maxRepairWait = 10 * time.Minute
)

// floodRepairs has the ports that ovn-northd has left out of the flood groups of their switches.
type floodRepairs struct {
	missing map[rowgroup.Key]string // their networks
	// disabled ports are left out on purpose.
	disabled sets.Set[rowgroup.Key]
	// next is when a repair is due. One repair serves all ports.
	next time.Time
	// repairs counts the repairs since a port was last added.
	repairs int
}

func newFloodRepairs() floodRepairs {
	return floodRepairs{missing: map[rowgroup.Key]string{}, disabled: sets.New[rowgroup.Key]()}
}

// add notes a port that needs a repair at some time.
func (f *floodRepairs) add(k rowgroup.Key, network string, at time.Time) {
	if _, known := f.missing[k]; known {
		return
	}
	if len(f.missing) == 0 || at.Before(f.next) {
		f.next = at
	}
	f.missing[k] = network
	f.repairs = 0
}

// checkFlooding notes whether a wanted port misses broadcasts.
func (l *loop) checkFlooding(now time.Time, k rowgroup.Key, want nbdb.Rows) {
	if l.learning.sb == nil || !k.IsPort() {
		return
	}
	wasDisabled := l.flood.disabled.Has(k)
	l.flood.disabled.Delete(k)
	switch {
	case len(want.Ports) == 0:
		delete(l.flood.missing, k)
	case want.Ports[0].Enabled != nil && !*want.Ports[0].Enabled:
		delete(l.flood.missing, k)
		l.flood.disabled.Insert(k)
	case !l.missesBroadcasts(k):
		delete(l.flood.missing, k)
	case wasDisabled: // ovn-northd has yet to hear that it is enabled
		l.flood.add(k, nbrows.NetworkOfRows(k, want), now.Add(minRepairWait))
	default:
		l.flood.add(k, nbrows.NetworkOfRows(k, want), now)
	}
}

func (l *loop) missesBroadcasts(k rowgroup.Key) bool {
	b, _ := l.learning.sb.Binding(k.PortName())
	return b.MissesBroadcasts
}

// repairFlooding makes ovn-northd recompute if that is due, and a port still misses broadcasts.
func (l *loop) repairFlooding(ctx context.Context) error {
	f := &l.flood
	if time.Now().Before(f.next) {
		return nil
	}
	northbound := l.features.recomputer
	for k, network := range f.missing {
		if northbound == nil || !l.missesBroadcasts(k) {
			delete(f.missing, k)
			continue
		}
		f.next = time.Now().Add(backoff.Delay(minRepairWait, maxRepairWait, f.repairs))
		f.repairs++
		l.metrics.floodRepairs.Inc()
		err := northbound.Recompute(ctx, rowgroup.Network(network).String())
		l.log.Info("a port gets no broadcasts; asked ovn-northd to recompute", "port", k.PortName(), "err", err)
		if errors.Is(err, nbdb.ErrRefused) {
			return nil
		}
		return err
	}
	return nil
}
