// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tracesocket

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

// CapturePath is where the node daemon takes a capture.Request by POST. It answers with a stream of capture.Records. To end
// the capture and still get the last records, the client shuts down its sending side of the connection.
const CapturePath = "/capture"

const (
	recordsType = "application/x-ndjson"
	// lastRecordsTimeout is how long the daemon waits for a client to take the last records of a capture.
	lastRecordsTimeout = 3 * time.Second
)

var errDaemonStops = errors.New("the node daemon is stopping")

// CaptureFunc captures until ctx ends or the request's Count is reached, and then returns nil. send may block.
type CaptureFunc func(ctx context.Context, r capture.Request, send func(capture.Record) error) error

// CaptureHandler returns an HTTP handler that runs captures. They end with daemon, so that they don't delay its shutdown.
func CaptureHandler(daemon context.Context, run CaptureFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", recordsType)
		control := http.NewResponseController(w)
		encoder := json.NewEncoder(w)
		send := func(record capture.Record) error { return errors.Join(encoder.Encode(record), control.Flush()) }
		request, err := readCaptureRequest(w, r)
		if err != nil {
			_ = send(capture.Failure(err)) // It fails if the client is gone.
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), request.Duration)
		defer context.AfterFunc(daemon, cancel)()
		hasDeadline := make(chan struct{})
		context.AfterFunc(ctx, func() {
			defer close(hasDeadline)
			_ = control.SetWriteDeadline(time.Now().Add(lastRecordsTimeout)) // This frees a send that is blocked.
		})
		err = run(ctx, request, send)
		cancel()
		<-hasDeadline
		last := capture.Record{End: capture.LimitReached}
		switch {
		case daemon.Err() != nil:
			last = capture.Failure(errDaemonStops)
		case err != nil:
			last = capture.Failure(err)
		case r.Context().Err() != nil:
			last.End = capture.ClientLeft
		}
		_ = send(last)
	})
}

// readCaptureRequest reads the whole body, because only then does the HTTP server notice that the client hangs up.
func readCaptureRequest(w http.ResponseWriter, r *http.Request) (request capture.Request, err error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxQuestion))
	if err != nil {
		return request, err
	}
	if err := json.Unmarshal(body, &request); err != nil {
		return request, err
	}
	return request, request.Check()
}

// Capture copies the records of a capture from the daemon on a unix socket to out. When stop is closed, it asks the daemon
// for the end, and copies the rest. When ctx ends, it hangs up.
func Capture(ctx context.Context, socket string, r capture.Request, stop <-chan struct{}, out io.Writer) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	request, err := http.NewRequest(http.MethodPost, "http://daemon"+CapturePath, bytes.NewReader(body))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := request.Write(conn); err != nil {
		return err
	}
	go func() {
		select {
		case <-stop:
			_ = conn.(*net.UnixConn).CloseWrite() // It fails if the capture has ended already.
		case <-ctx.Done():
		}
	}()
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		return err
	}
	if response.Header.Get("Content-Type") != recordsType {
		return fmt.Errorf("the daemon answers %s instead of a capture", response.Status)
	}
	_, err = io.Copy(out, response.Body)
	return err
}
