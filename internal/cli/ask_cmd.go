// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// runAsk asks a daemon on this machine.
func runAsk(ctx context.Context, args []string) error {
	flags := newUserFlags("ask node|controller QUESTION", "Ask a daemon on this machine about a pod, as trace does. Question and answer are JSON.")
	flags.addPluginType()
	var socket string
	flags.set.StringVar(&socket, "socket", "", "unix `socket` of the daemon (default: the daemon's own)")
	arguments, err := flags.parse(args)
	if err != nil {
		return err
	}
	if len(arguments) != 2 {
		return errors.New("two arguments are needed: ask node|controller QUESTION")
	}
	switch {
	case socket != "":
	case arguments[0] == "node":
		socket = wire.SocketPath(flags.pluginType)
	case arguments[0] == "controller":
		socket = controllerSocket
	default:
		return fmt.Errorf("%q must be node or controller", arguments[0])
	}
	var q trace.Question
	if err := json.Unmarshal([]byte(arguments[1]), &q); err != nil {
		return fmt.Errorf("question: %w", err)
	}
	answer, err := trace.Ask(ctx, socket, q)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(answer)
	return err
}
