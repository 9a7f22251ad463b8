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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/tracesocket"
)

// ControllerSocket is where the controller answers by default.
const ControllerSocket = controllerSocket

func newAsk() *cobra.Command {
	var socket, pluginType string
	cmd := &cobra.Command{
		Use:   "ask (node | controller) QUESTION",
		Short: "Query a daemon on this machine (used by trace)",
		Long:  "Query a daemon on this machine about a pod. trace runs this command in the daemons' pods.\nThe question and the answer are JSON.",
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
		return errors.New("two arguments are needed: ask node|controller QUESTION")
	}
	switch {
	case socket != "":
	case arguments[0] == "node":
		socket = wire.SocketPath(pluginType)
	case arguments[0] == "controller":
		socket = controllerSocket
	default:
		return fmt.Errorf("%q must be node or controller", arguments[0])
	}
	var q assess.Question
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
