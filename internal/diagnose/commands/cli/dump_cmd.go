// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/daemondump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

func newDump() *cobra.Command {
	var socket, pluginType string
	cmd := &cobra.Command{
		Use:   "dump (node | controller)",
		Short: "Print the state of a daemon on this machine (used by bundle)",
		Long: `Print a node's bridges, attachments and rules, or the controller's rows in OVN's northbound database.
bundle runs this command in the daemons' pods. The output is for bug reports, and its form can change.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			sockets := map[string]string{"node": wire.FindSocket(pluginType), "controller": controllerSocket}
			if len(args) != 1 || sockets[args[0]] == "" {
				return errors.New("one argument is needed: node or controller")
			}
			if err := printVersion(); err != nil {
				return err
			}
			if err := daemondump.Copy(cmd.Context(), os.Stdout, cmp.Or(socket, sockets[args[0]])); err != nil {
				return err
			}
			_, err := os.Stdout.WriteString(daemondump.LastLine)
			return err
		},
	}
	cmd.Flags().StringVar(&pluginType, "plugin-type", wire.OVNKubernetes, "CNI plugin `type` that the daemon serves")
	cmd.Flags().StringVar(&socket, "socket", "", "Unix `socket` of the daemon (default: the daemon's default socket)")
	return cmd
}
