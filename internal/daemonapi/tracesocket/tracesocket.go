// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package tracesocket carries the questions of a trace to the daemons, by HTTP on their unix sockets.
package tracesocket

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/unixhttp"
)

// Path is where daemons answer questions on their unix sockets: by POST, in JSON.
const Path = "/trace"

// StandbySuffix is added to a daemon's socket for the one on which it lists its dependencies while it starts or doesn't lead.
const StandbySuffix = "-standby"

const (
	maxQuestion = 64 << 10 // bytes
	maxAnswer   = 16 << 20
)

// Handler returns an HTTP handler that answers questions.
func Handler[A any](answer func(context.Context, evidence.Question) A) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q evidence.Question
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxQuestion)).Decode(&q)
		if err = errors.Join(err, q.Check()); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer(r.Context(), q)) // it fails if the client is gone
	})
}

// Ask asks the daemon that listens on a unix socket. It returns the answer without decoding it.
func Ask(ctx context.Context, socket string, q evidence.Question) (json.RawMessage, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	response, err := unixhttp.Request(ctx, socket, http.MethodPost, Path, bytes.NewReader(body))
	if err != nil && q.OnlyDependencies {
		if standby, standbyErr := unixhttp.Request(ctx, socket+StandbySuffix, http.MethodPost, Path, bytes.NewReader(body)); standbyErr == nil {
			response, err = standby, nil
		}
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(answer))
	}
	return answer, err
}
