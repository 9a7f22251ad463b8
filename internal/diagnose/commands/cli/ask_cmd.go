// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/captureview"
)

// ControllerSocket is where the controller answers by default.
const ControllerSocket = controllerSocket

func newAsk() *cobra.Command {
	var socket, pluginType string
	cmd := &cobra.Command{
		Use:   "ask (node | controller | capture) QUESTION",
		Short: "Query a daemon on this machine (used by trace and capture)",
		Long:  "Query a daemon on this machine about a pod. trace and capture run this command in the daemons' pods.\nThe question and the answer are JSON. A capture ends when the standard input closes or falls silent.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return askLocalDaemon(cmd.Context(), socket, pluginType, args)
		},
	}
	cmd.Flags().StringVar(&pluginType, "plugin-type", wire.OVNKubernetes, "CNI plugin `type` that the daemon serves")
	cmd.Flags().StringVar(&socket, "socket", "", "Unix `socket` of the daemon (default: the daemon's default socket)")
	return cmd
}

func askLocalDaemon(ctx context.Context, socket, pluginType string, arguments []string) error {
	if len(arguments) != 2 {
		return errors.New("two arguments are needed: ask node|controller|capture QUESTION")
	}
	switch {
	case socket != "":
	case arguments[0] == "node", arguments[0] == "capture":
		socket = wire.FindSocket(pluginType)
	case arguments[0] == "controller":
		socket = controllerSocket
	default:
		return fmt.Errorf("%q must be node, controller or capture", arguments[0])
	}
	if arguments[0] == "capture" {
		var r capture.Request
		if err := json.Unmarshal([]byte(arguments[1]), &r); err != nil {
			return fmt.Errorf("question: %w", err)
		}
		return captureview.Relay(ctx, captureview.AtSocket(socket, r), os.Stdin, os.Stdout)
	}
	var q evidence.Question
	if err := json.Unmarshal([]byte(arguments[1]), &q); err != nil {
		return fmt.Errorf("question: %w", err)
	}
	answer, err := tracesocket.Ask(ctx, socket, q)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(answer)
	return err
}
