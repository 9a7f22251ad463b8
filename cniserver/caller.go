// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// callerListener is a listener that wraps each connection in a callerConn.
type callerListener struct{ net.Listener }

// Accept returns the next connection.
func (l callerListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &callerConn{UnixConn: conn.(*net.UnixConn)}, nil
}

// callerConn is a connection that knows whether its other end was closed with unread data. On unix sockets the kernel then
// reports ECONNRESET, and otherwise EOF.
type callerConn struct {
	*net.UnixConn
	reset atomic.Bool
}

// Read is called only by the HTTP server, which keeps reading while it serves a call.
func (c *callerConn) Read(b []byte) (int, error) {
	n, err := c.UnixConn.Read(b)
	if errors.Is(err, syscall.ECONNRESET) {
		c.reset.Store(true)
	}
	return n, err
}

type callerKey struct{}

// contextWithCallerConn puts a connection into the context of its requests.
func contextWithCallerConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, callerKey{}, conn)
}

// cniResponse is the HTTP response to a CNI call.
type cniResponse struct {
	w http.ResponseWriter
	r *http.Request
	// begun says that the response has begun, so it is too late to send an error.
	begun bool
}

func (a *cniResponse) writeResult(result json.RawMessage) error {
	a.begun = true
	return wire.WriteResult(a.w, result)
}

// errUnread ends an ADD whose caller has hung up without reading the result: the runtime doesn't know of the
// attachment.
var errUnread = errors.New("the caller hung up without reading the result")

// readTimeout is how long to wait for a sign that the caller
// has read a result. The plugin closes its connection at once.
const readTimeout = 5 * time.Second

// deliverResult writes a result, and waits until the caller closes the connection, for
// readTimeout at most. It fails if the caller hung up without reading the result.
func (a *cniResponse) deliverResult(result json.RawMessage) error {
	err := a.writeResult(result)
	if err == nil {
		err = http.NewResponseController(a.w).Flush()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUnread, err)
	}
	reading, cancel := context.WithTimeout(a.r.Context(), readTimeout)
	defer cancel()
	<-reading.Done()
	if c, ok := a.r.Context().Value(callerKey{}).(*callerConn); ok && c.reset.Load() {
		return errUnread
	}
	return nil
}
