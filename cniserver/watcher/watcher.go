// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
)

// Config is what a Watcher needs.
type Config struct {
	// Report is called with each observation, one call at a time, in the order of the
	// port's frames. All ports wait while it runs. It may call Watch and Forget.
	Report func(Observation)
	// Now is the clock by which guests' leases end; nil stands for time.Now.
	Now func() time.Time
	Log *slog.Logger
}

// Watcher watches many ports. It interprets a limited number of each port's frames, so that a flood on one port doesn't
// drown the others.
type Watcher struct {
	cfg       Config
	reporting sync.Mutex     // held while Report is called
	readers   sync.WaitGroup // one for each port that is being watched

	mu           sync.Mutex
	taps         map[string]*portSocket // by key
	begun, ended bool                   // set by Run
	panics       *panics.Catcher        // set by Run
}

// New returns a Watcher without ports.
func New(cfg Config) *Watcher {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Watcher{cfg: cfg, taps: map[string]*portSocket{}}
}

// Watch starts watching a port, and replaces one that has the same key. It reports what
// happens on the port's wire from then on, once Run runs.
func (w *Watcher) Watch(p Port) error {
	if err := p.check(); err != nil {
		return fmt.Errorf("watch port: %w", err)
	}
	t, err := openPortSocket(p)
	if err != nil {
		return fmt.Errorf("watch interface %s of port %s: %w", p.Interface, p.Key, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return errors.Join(fmt.Errorf("watch port %s: the watcher has stopped", p.Key), t.file.Close())
	}
	w.forget(p.Key)
	w.taps[p.Key] = t
	if w.begun {
		w.readers.Go(func() { w.readPort(t) })
	}
	return nil
}

// Forget stops watching a port, if it is watched. It does not wait for a Report that is
// under way.
func (w *Watcher) Forget(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forget(key)
}

// forget is Forget with w.mu held.
func (w *Watcher) forget(key string) {
	t := w.taps[key]
	delete(w.taps, key)
	switch {
	case t == nil:
	case w.begun:
		_ = t.file.SetReadDeadline(time.Unix(1, 0)) // ends readPort, which closes the file
	default:
		_ = t.file.Close()
	}
}

// Run watches until the context ends, then forgets all ports and returns nil. It can be
// called only once.
func (w *Watcher) Run(ctx context.Context) error {
	w.mu.Lock()
	if w.begun {
		w.mu.Unlock()
		return errors.New("watch ports: Run was called twice")
	}
	w.begun = true
	w.panics = panics.FromContext(ctx)
	for _, t := range w.taps {
		w.readers.Go(func() { w.readPort(t) })
	}
	w.mu.Unlock()
	<-ctx.Done()
	w.mu.Lock()
	w.ended = true
	for key := range w.taps {
		w.forget(key)
	}
	w.mu.Unlock()
	w.readers.Wait()
	return nil
}

func (w *Watcher) watches(t *portSocket) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.taps[t.Key] == t
}

// readPort reports what is seen on a port until the port is forgotten or gone. It logs errors of the port's socket and
// continues, since they may be temporary.
func (w *Watcher) readPort(t *portSocket) {
	defer t.file.Close()
	report := func(s Sighting) {
		w.reporting.Lock()
		defer w.reporting.Unlock()
		if w.watches(t) {
			w.cfg.Report(Observation{Key: t.Key, At: w.cfg.Now(), Seen: s})
		}
	}
	if t.Sources != nil {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		w.readers.Go(func() { w.sampleForwarded(ctx, t, report) })
	}
	buf := make([]byte, frameSize)
	for w.watches(t) {
		if w.panics.Do("frame", t.Key, func() { w.readOnce(t, buf, report) }) != nil {
			time.Sleep(time.Second / quotaRate) // the panic may have come before the frame was read, or counted for its quota
		}
	}
}

// readOnce waits for a port's next frame or timer, and reports what that means.
func (w *Watcher) readOnce(t *portSocket, buf []byte, report func(Sighting)) {
	err := t.setReadDeadline(w.cfg.Now())
	if !w.watches(t) {
		return
	}
	if err == nil {
		err = t.applyStations() // after the deadline is set, so that a later SetStations ends the read
	}
	if err == nil {
		err = t.readFrame(w.cfg.Now, buf, report)
	}
	there, timersErr := t.runTimers(w.cfg.Now(), report)
	err = errors.Join(err, timersErr)
	if err != nil {
		w.cfg.Log.Warn("error while watching a guest's port", "port", t.Key, "interface", t.Interface, "err", err)
	}
	if !there {
		w.mu.Lock()
		if w.taps[t.Key] == t {
			delete(w.taps, t.Key)
		}
		w.mu.Unlock()
	}
}
