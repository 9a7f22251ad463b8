// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// These are the pauses before a failed sampler is started again.
const firstSamplerRetry, longestSamplerRetry = time.Second, 30 * time.Second

// keepSampling samples an attachment's frames until ctx ends.
func (m *Monitor) keepSampling(ctx context.Context, a state.Attachment) {
	isLogged := false
	for failures := 0; ; failures++ {
		err := m.cfg.Attachments.Panics.Try("sample", a.Key(), func() error { return m.sample(ctx, a) })
		if errors.Is(err, unix.ENODEV) {
			err = nil // a missing interface has no frames, and is reported elsewhere
		}
		if err != nil && !isLogged {
			m.cfg.Log.Warn("can't sample a port's frames to report what port security drops; will retry", "key", a.Key(), "err", err)
			isLogged = true
		}
		m.update(a, func(w *watch) { w.samplingFailure = err })
		if backoff.Sleep(ctx, backoff.Delay(firstSamplerRetry, longestSamplerRetry, failures)) != nil {
			return
		}
		m.update(a, func(w *watch) { w.samplingFailure = nil })
	}
}

// sample runs an attachment's sampler until it fails or ctx ends.
func (m *Monitor) sample(ctx context.Context, a state.Attachment) error {
	current := func() port {
		a = m.latest(a)
		return m.portOf(a)
	}
	wire := sampler.Port{Interface: a.HostIfName, Allowed: func() sampler.Allowed { return current().unsampled() }}
	return m.cfg.Sample(ctx, wire, func(s sampler.Sample, isFirst bool) {
		p := current()
		if isFirst {
			m.cfg.Guests.OnSample(a, s)
		}
		if !a.AwaitsMigration() { // until then, the record may lack addresses of the guest
			m.update(a, func(w *watch) { w.history.add(time.Now(), p, s) })
		}
	})
}

// SamplingFailure returns why the node can't see what port security drops of an attachment's frames, or nil.
func (m *Monitor) SamplingFailure(a state.Attachment) (err error) {
	m.update(a, func(w *watch) { err = w.samplingFailure })
	return err
}
