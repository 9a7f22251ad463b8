// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// runStatus lists attachments.
func runStatus(ctx context.Context, args []string) error {
	flags := newUserFlags("status", "List the pods on networks with ipam.type dhcp: their addresses and leases, and what is wrong.")
	flags.addCluster()
	var all, troubled, watch bool
	var node, network, output string
	flags.set.BoolVar(&all, "A", false, "list the pods of all namespaces")
	flags.set.StringVar(&node, "node", "", "only the pods of a `node`")
	flags.set.StringVar(&network, "network", "", "only attachments to a NetworkAttachmentDefinition, `[NAMESPACE/]NAME`")
	flags.set.BoolVar(&troubled, "problems", false, "only attachments that have no address, or that have problems")
	flags.set.BoolVar(&watch, "watch", false, "keep running and print what changes; JSON has one attachment on each line then")
	flags.set.StringVar(&output, "o", "", "`format`: json, yaml or wide")
	arguments, err := flags.parse(args)
	if err != nil {
		return err
	}
	if len(arguments) > 0 {
		return fmt.Errorf("unexpected argument %q", arguments[0])
	}
	printer, err := status.NewPrinter(os.Stdout, output, watch, time.Now)
	if err != nil {
		return fmt.Errorf("flag -o: %w", err)
	}
	from, _, err := flags.open()
	if err != nil {
		return err
	}
	if all {
		flags.namespace = ""
	}
	return listAttachments(ctx, from, statusOptions{namespace: flags.namespace, node: node, network: network, troubled: troubled, watch: watch}, printer)
}
