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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

// Config is what a Watcher needs.
type Config struct {
	// Report is called with each observation, one call at a time, in the order of the
	// port's frames. All ports wait while it runs. It may call Watch and Forget.
	Report func(Observation)
	// Now is the clock by which guests' leases end; nil stands for time.Now.
	Now func() time.Time
	Log *slog.Logger
	// OpenSocket opens a socket on a port's interface; nil stands for a packet socket of the kernel.
	OpenSocket func(Port) (Socket, error)
}

// Watcher watches many ports. It interprets a limited number of each port's frames, so that a flood on one port doesn't
// drown the others.
type Watcher struct {
	cfg       Config
	reporting sync.Mutex     // held while Report is called
	readers   sync.WaitGroup // one for each socket

	mu           sync.Mutex
	taps         map[string]*watchedPort // by key
	begun, ended bool                    // set by Run
	panics       *panics.Catcher         // set by Run
}

// New returns a Watcher without ports.
func New(cfg Config) *Watcher {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.OpenSocket == nil {
		cfg.OpenSocket = openKernelSocket
	}
	return &Watcher{cfg: cfg, taps: map[string]*watchedPort{}}
}

// Watch starts watching a port, and replaces one that has the same key. It reports what
// happens on the port's wire from then on, once Run runs.
func (w *Watcher) Watch(p Port) error {
	if err := p.check(); err != nil {
		return fmt.Errorf("watch port: %w", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return fmt.Errorf("watch port %s: the watcher has stopped", p.Key)
	}
	t := newWatchedPort(p)
	t.report = func(s Sighting) { w.report(t, s) }
	if err := w.addToSocket(t); err != nil {
		return fmt.Errorf("watch interface %s of port %s: %w", p.Interface, p.Key, err)
	}
	w.forget(p.Key)
	w.taps[p.Key] = t
	if w.begun {
		w.start(t)
	}
	return nil
}

// addToSocket gives a port an existing socket if it can share one, and else a new one. w.mu is held.
func (w *Watcher) addToSocket(t *watchedPort) error {
	for _, other := range w.taps {
		if other.socket.canAlsoWatch(t.Port) {
			return other.socket.add(t)
		}
	}
	conn, err := w.cfg.OpenSocket(t.Port)
	if err != nil {
		return err
	}
	s := &portSocket{ifname: t.Interface, forStations: t.IsStation, conn: conn}
	if err := s.add(t); err != nil {
		return errors.Join(err, s.conn.Close())
	}
	return nil
}

// start starts the goroutines that a port needs. w.mu is held.
func (w *Watcher) start(t *watchedPort) {
	t.socket.reading.Do(func() {
		w.readers.Go(func() { w.readSocket(t.socket) })
	})
	if t.Sources == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	t.stopSampling = cancel
	w.readers.Go(func() { w.sampleForwarded(ctx, t) })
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
	if t == nil {
		return
	}
	delete(w.taps, key)
	if t.stopSampling != nil {
		t.stopSampling()
	}
	t.socket.remove(t)
	switch {
	case len(t.socket.currentPorts()) > 0:
	case w.begun:
		_ = t.socket.conn.SetReadDeadline(time.Unix(1, 0)) // ends readSocket, which closes the socket
	default:
		_ = t.socket.conn.Close()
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
		w.start(t)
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

func (w *Watcher) watches(t *watchedPort) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.taps[t.Key] == t
}

func (w *Watcher) report(t *watchedPort, s Sighting) {
	w.reporting.Lock()
	defer w.reporting.Unlock()
	if w.watches(t) {
		w.cfg.Report(Observation{Key: t.Key, At: w.cfg.Now(), Seen: s})
	}
}

// readSocket reports what is seen on a socket's ports until they are forgotten or gone. It logs errors of the socket and
// continues, since they may be temporary.
func (w *Watcher) readSocket(s *portSocket) {
	defer s.conn.Close()
	buf := make([]byte, frameSize)
	for ports := s.currentPorts(); len(ports) > 0; ports = s.currentPorts() {
		if w.panics.Do("frame", ports[0].Key, func() { w.readOnce(s, buf) }) != nil {
			time.Sleep(time.Second / quotaRate) // the panic may have come before the frame was read, or counted for its quota
		}
	}
}

// readOnce waits for a socket's next frame or timer, and reports what that means.
func (w *Watcher) readOnce(s *portSocket, buf []byte) {
	err := s.setReadDeadline(w.cfg.Now())
	ports := s.currentPorts() // after the deadline is set, so that a later Forget ends the read
	if len(ports) == 0 {
		return
	}
	if err == nil {
		err = s.readFrame(w.cfg.Now, buf)
	}
	there, timersErr := s.runTimers(w.cfg.Now())
	err = errors.Join(err, timersErr)
	if err != nil {
		w.cfg.Log.Warn("error while watching a guest's port", "port", ports[0].Key, "interface", s.ifname, "err", err)
	}
	if there {
		return
	}
	for _, t := range s.currentPorts() {
		t.report(Gone{})
		w.forgetUnlessReplaced(t)
	}
}

func (w *Watcher) forgetUnlessReplaced(t *watchedPort) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.taps[t.Key] == t {
		w.forget(t.Key)
	}
}
