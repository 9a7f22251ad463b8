// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command ovn-dhcp-ipam contains the daemons. node runs on each node, and controller beside OVN's
// databases. standalone is both in one. dhcp replaces the CNI dhcp plugin's daemon. install copies
// the CNI plugin to its place. preflight, status and trace are for people, also as "kubectl ovn-dhcp".
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/cli"
)

// command is a subcommand. run parses its own arguments.
type command struct {
	name, summary string
	run           func(ctx context.Context, args []string) error
}

func commands() []command {
	return []command{
		{"node", "serve the CNI plugin's calls on this node", runNode},
		{"dhcp", "serve the CNI dhcp plugin, for networks of other plugins", runDHCP},
		{"controller", "keep OVN's northbound database in step with the pods", runController},
		{"install", "install the CNI plugin for the container runtime", runInstall},
		{"standalone", "run node and controller in one process, on a directory of objects", runStandalone},
		{"preflight", "read a cluster, and print the install command that fits", cli.Preflight},
		{"status", "list pods with their addresses, and what is wrong", cli.Status},
		{"trace", "say why a pod has no address", cli.Trace},
		{"ask", "ask a daemon on this machine about a pod, for trace", cli.Ask},
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "ovn-dhcp-ipam:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if filepath.Base(os.Args[0]) == "kubectl-ovn_dhcp" && (len(args) == 0 || strings.HasPrefix(args[0], "-")) {
		args = append([]string{"status"}, args...)
	}
	if len(args) == 0 {
		usage(os.Stderr)
		return errors.New("no command given")
	}
	if args[0] == "version" {
		info, ok := debug.ReadBuildInfo()
		if !ok {
			return errors.New("the program was built without version information")
		}
		fmt.Println("ovn-dhcp-ipam", info.Main.Version, info.GoVersion)
		return nil
	}
	if args[0] == "help" || args[0] == "-h" || args[0] == "--help" {
		usage(os.Stdout)
		return nil
	}
	for _, c := range commands() {
		if c.name != args[0] {
			continue
		}
		err := c.run(ctx, args[1:])
		if errors.Is(err, flag.ErrHelp) || errors.Is(err, context.Canceled) && ctx.Err() != nil {
			return nil
		}
		return err
	}
	usage(os.Stderr)
	return fmt.Errorf("unknown command %q", args[0])
}

func usage(w io.Writer) {
	fmt.Fprintln(w, "Addresses from the site's DHCP server for pods on OVN localnet networks.\n\nUsage: ovn-dhcp-ipam COMMAND [FLAGS]\n\nCommands:")
	for _, c := range commands() {
		fmt.Fprintf(w, "  %-12s%s\n", c.name, c.summary)
	}
	fmt.Fprintf(w, "  %-12s%s\n", "version", "print the version")
	fmt.Fprintln(w, "\n\"ovn-dhcp-ipam COMMAND -h\" lists the flags of a command.")
}
