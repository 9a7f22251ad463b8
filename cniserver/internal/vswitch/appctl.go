// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
)

const maxAppctlReply = 4 << 10

// Appctl does what "ovs-appctl -t SOCKET COMMAND ARGS" does, for a command with a short output.
func Appctl(ctx context.Context, socket, command string, args ...string) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	params := append([]string{}, args...) // The daemons reject null.
	if err := json.NewEncoder(conn).Encode(map[string]any{"id": 0, "method": command, "params": params}); err != nil {
		return "", err
	}
	var reply struct{ Result, Error string }
	if err := json.NewDecoder(io.LimitReader(conn, maxAppctlReply)).Decode(&reply); err != nil {
		return "", fmt.Errorf("read the reply from %s: %w", socket, err)
	}
	if reply.Error != "" {
		return "", fmt.Errorf("%s has rejected %s: %q", socket, command, reply.Error)
	}
	return reply.Result, nil
}
