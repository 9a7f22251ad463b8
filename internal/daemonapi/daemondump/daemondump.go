// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package daemondump carries a daemon's state for a bug report, by HTTP on the daemon's unix socket. A dump is text for
// people, and its form can change with any release. It is streamed, so that it takes little of the daemon's memory.
package daemondump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/unixhttp"
)

const (
	path = "/dump"
	// Route is the pattern under which a daemon registers its Handler.
	Route = "GET " + path
	// LastLine ends the output of the command dump. client-go reports success for an exec whose connection closes without
	// an exit status, so only this line shows that the output is whole.
	LastLine = "== End of the dump\n"
	// errorTrailer says why a dump has ended early.
	errorTrailer = "Dump-Error"
	// timeout ends a dump whose client has stopped reading.
	timeout = 5 * time.Minute
)

// Handler serves what dump writes. A write can wait for the client, so dump must hold no lock while it writes.
func Handler(dump func(context.Context, io.Writer) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Trailer", errorTrailer)
		err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(timeout))
		w.WriteHeader(http.StatusOK)
		if err == nil {
			err = dump(r.Context(), w)
		}
		if err != nil {
			w.Header().Set(errorTrailer, plaintext.Line(err.Error()))
		}
	})
}

// Copy writes the dump of the daemon that listens on a unix socket to w.
func Copy(ctx context.Context, w io.Writer, socket string) error {
	response, err := unixhttp.Request(ctx, socket, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the daemon answers %s", response.Status)
	}
	if _, err := io.Copy(w, response.Body); err != nil {
		return err
	}
	if failure := response.Trailer.Get(errorTrailer); failure != "" {
		return errors.New(failure)
	}
	return nil
}
