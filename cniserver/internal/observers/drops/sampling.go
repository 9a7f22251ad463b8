// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// These are the pauses before a failed sampler is started again.
const firstSamplerRetry, longestSamplerRetry = time.Second, 30 * time.Second

// keepSampling runs one of an attachment's samplers until ctx ends. failureOf says where to record why it isn't running.
func (m *Monitor) keepSampling(ctx context.Context, a state.Attachment, sample func(context.Context, state.Attachment) error, failureOf func(*watch) *error) {
	isLogged := false
	for failures := 0; ; failures++ {
		err := m.cfg.Attachments.Panics.Try("sample", a.Key(), func() error { return sample(ctx, a) })
		if errors.Is(err, unix.ENODEV) {
			err = nil // a missing interface has no frames, and is reported elsewhere
		}
		if err != nil && !isLogged {
			m.cfg.Log.Warn("can't sample a port's frames to report what port security drops; will retry", "key", a.Key(), "err", err)
			isLogged = true
		}
		m.update(a, func(w *watch) { *failureOf(w) = err })
		if backoff.Sleep(ctx, backoff.Delay(firstSamplerRetry, longestSamplerRetry, failures)) != nil {
			return
		}
		m.update(a, func(w *watch) { *failureOf(w) = nil })
	}
}

// sample runs an attachment's sampler until it fails or ctx ends.
func (m *Monitor) sample(ctx context.Context, a state.Attachment) error {
	current := func() port {
		a = m.latest(a)
		return m.portOf(a)
	}
	wire := sampler.Port{Interface: a.HostIfName, Allowed: func() sampler.Allowed { return current().unsampled() }}
	wire.Paused = func() { m.notePause(a) }
	return m.cfg.Sample(ctx, wire, func(s sampler.Sample, isFirst bool) {
		p := current()
		isFallbackAddress := s.Source.Is4() && s.Source.IsLinkLocalUnicast() && s.SourceMAC == a.MAC
		if isFirst && !isFallbackAddress {
			m.cfg.Guests.OnSample(a, s)
		}
		if !a.AwaitsMigration() { // until then, the record may lack addresses of the guest
			m.update(a, func(w *watch) { w.historyOf(p.reasonFor(s)).add(time.Now(), p, s) })
		}
	})
}

// SamplingFailure returns why the node can't see what port security drops of an attachment's frames, or nil.
func (m *Monitor) SamplingFailure(a state.Attachment) (err error) {
	m.update(a, func(w *watch) { err = cmp.Or(w.samplingFailure, w.inboundFailure) })
	return err
}
