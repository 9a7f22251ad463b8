// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package unixhttp sends HTTP requests to the daemons on their unix sockets. Unlike package unixsocket, it builds on every system
// that the kubectl plugin runs on.
package unixhttp

import (
	"context"
	"io"
	"net"
	"net/http"
)

// Request sends one HTTP request to the daemon on a socket. Closing the response's body closes the connection.
func Request(ctx context.Context, socket, method, path string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://daemon"+path, body)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}
	return transport.RoundTrip(request)
}
