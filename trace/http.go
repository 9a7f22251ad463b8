// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
)

// Path is where daemons answer questions on their unix sockets: by POST, in JSON.
const Path = tracesocket.Path

// Handler returns an HTTP handler that answers questions.
func Handler[A Node | Controller](answer func(context.Context, Question) A) http.Handler {
	return tracesocket.Handler(func(ctx context.Context, q evidence.Question) A { return answer(ctx, convert[Question](q)) })
}

// Ask asks the daemon that listens on a unix socket. It returns the answer without decoding it.
func Ask(ctx context.Context, socket string, q Question) (json.RawMessage, error) {
	return tracesocket.Ask(ctx, socket, convert[evidence.Question](q))
}
