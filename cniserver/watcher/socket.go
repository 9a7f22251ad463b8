// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// Socket is a packet socket on the host's end of a port. It receives nothing until it has a filter.
type Socket interface {
	// ReadFrame waits for a frame. After the deadline, its error is os.ErrDeadlineExceeded.
	ReadFrame(buf []byte) (n int, toGuest bool, err error)
	SetReadDeadline(time.Time) error
	SetFilter([]bpf.Instruction) error
	// LostFrames returns how many frames were lost to a full buffer since the last call.
	LostFrames() uint64
	IsInterfaceGone() bool
	Close() error
}

// portSocket is the packet socket of a guest's port, or of all stations behind it. The stations share one, because the kernel
// offers each frame of an interface to each of its sockets. One goroutine reads it.
type portSocket struct {
	ifname      string
	forStations bool
	conn        Socket
	reading     sync.Once
	// checkGone is when to check whether the interface is gone, or zero unless it is down.
	checkGone time.Time

	// mu guards what the filter is made from. A socket that has lost its last port is closed.
	mu    sync.Mutex
	ports []*watchedPort
}

// openKernelSocket is the default of Config.OpenSocket.
func openKernelSocket(p Port) (Socket, error) {
	socket, err := rawlink.Listen(p.Interface, receiveBuffer, []bpf.Instruction{bpf.RetConstant{Val: 0}})
	if err != nil {
		return nil, err
	}
	if p.IsStation {
		// One station's burst shouldn't crowd out the frames of the others. Without CAP_NET_ADMIN, the smaller buffer stays.
		_ = socket.SetOption(unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, stationsPerSocket*receiveBuffer)
	}
	return socket, nil
}

// canAlsoWatch reports whether a further port can use the socket.
func (s *portSocket) canAlsoWatch(p Port) bool {
	return p.IsStation && s.forStations && s.ifname == p.Interface && len(s.currentPorts()) < stationsPerSocket && !s.conn.IsInterfaceGone()
}

func (s *portSocket) currentPorts() []*watchedPort {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.ports)
}

func (s *portSocket) add(t *watchedPort) error {
	t.socket = s
	err := s.changeFilter(func() { s.ports = append(s.ports, t) })
	if err != nil {
		s.remove(t)
	}
	return err
}

// remove removes a port. If the old filter stays, readFrame ignores that port's frames.
func (s *portSocket) remove(t *watchedPort) {
	_ = s.changeFilter(func() { s.ports = slices.DeleteFunc(s.ports, func(other *watchedPort) bool { return other == t }) })
}

// changeFilter calls change, and gives the socket the filter that its ports need then.
func (s *portSocket) changeFilter(change func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	switch {
	case len(s.ports) == 0:
		return nil
	case s.forStations:
		return s.conn.SetFilter(stationsFilter(s.ports))
	}
	return s.conn.SetFilter(portFilter(s.ports[0].Port, s.ports[0].enabled))
}

// setReadDeadline makes the next read return when runTimers has something to do.
func (s *portSocket) setReadDeadline(now time.Time) error {
	at := s.checkGone
	for _, t := range s.currentPorts() {
		for _, until := range t.muted {
			at = duetime.Earliest(at, until)
		}
	}
	if !at.IsZero() {
		at = time.Now().Add(at.Sub(now)) // deadlines go by the runtime's clock
	}
	return s.conn.SetReadDeadline(at)
}

// readFrame waits for a frame, and passes it to its port.
func (s *portSocket) readFrame(clock func() time.Time, buf []byte) error {
	n, toGuest, err := s.conn.ReadFrame(buf)
	now := clock()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, unix.EINTR):
		return nil
	case errors.Is(err, unix.ENETDOWN):
		s.checkGone = now // it may be about to be removed, or come up again
		return nil
	case err != nil:
		return err
	}
	frame := buf[:n]
	for _, t := range s.currentPorts() {
		if t.IsStation && !t.isStationOf(frame, toGuest) {
			continue
		}
		c := t.classify(frame, toGuest)
		s.noteLostFrames(now, c, t)
		err = errors.Join(err, t.takeFrame(now, c, frame, toGuest))
	}
	return err
}

// noteLostFrames reports whether the receive buffer has overflowed while a port's frames of class c were queued. Any port of the
// socket may then have missed a frame.
func (s *portSocket) noteLostFrames(now time.Time, c frameClass, queued *watchedPort) bool {
	lost := s.conn.LostFrames()
	if lost == 0 {
		return false
	}
	queued.discarded += lost
	for _, t := range s.currentPorts() {
		t.noteBufferOverflow(now, c)
	}
	return true
}

// runTimers runs the timers of the socket and its ports. It returns false if the interface is gone.
func (s *portSocket) runTimers(now time.Time) (there bool, err error) {
	if !s.checkGone.IsZero() && !now.Before(s.checkGone) {
		if s.conn.IsInterfaceGone() {
			return false, nil
		}
		s.checkGone = now.Add(goneInterval)
	}
	for _, t := range s.currentPorts() {
		err = errors.Join(err, t.unmute(now))
	}
	return true, err
}

// receiveBuffer is the size in bytes of a port's receive buffer. The kernel doubles it,
// which is enough for about a hundred frames.
const receiveBuffer = 64 << 10
