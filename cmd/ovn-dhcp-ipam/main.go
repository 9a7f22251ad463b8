// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command ovn-dhcp-ipam contains the daemons. node runs on each node, and controller beside OVN's
// databases. standalone is both in one. dhcp replaces the CNI dhcp plugin's daemon. services keeps EndpointSlices.
// install copies the CNI plugin to its place, and crd installs the CRD of NetworkGrant. restore-plugin and appctl-proxy are the node
// daemon's sidecars. preflight, status, trace, adopted and release are for people, also as "kubectl ovn-dhcp".
package main

import (
	"context"
	"errors"
	"os"
	"runtime/debug"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
)

// Only this package knows the daemons' flags and metrics, so its tests write their reference.
//go:generate go test -vet off -run ^(TestReference|TestChartFlags)$ . -update

func main() {
	os.Exit(cli.Main(cli.Program, daemons()...))
}

// daemons returns the commands that the kubectl plugin doesn't have.
func daemons() []*cobra.Command {
	return []*cobra.Command{
		daemon("node", "Run the node daemon, which handles the CNI plugin's calls", runNode),
		daemon("dhcp", "Replace the CNI dhcp plugin's daemon, as for macvlan networks", runDHCP),
		daemon("controller", "Run the controller, which syncs OVN's northbound database with the pods", runController),
		daemon("services", "Run the daemon that writes EndpointSlices for Services on DHCP networks", runServices),
		daemon("crd", "Install the CRD of NetworkGrant, where the controllers lack the right to do so", runCRD),
		daemon("install", "Install the CNI plugin on this node", runInstall),
		daemon("restore-plugin", "Install the CNI plugin again whenever it is deleted or damaged", runRestorePlugin),
		daemon("appctl-proxy", "Let the node daemon read the version and status of ovn-controller", runAppctlProxy),
		daemon("standalone", "Run the node daemon and the controller without Kubernetes", runStandalone),
	}
}

// daemon returns a command that parses its own flags and prints its own help. It has none of kubectl's flags.
func daemon(name, summary string, run func(ctx context.Context, args []string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use:                name,
		Short:              summary,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := run(cmd.Context(), args)
			if errors.Is(err, pflag.ErrHelp) {
				return nil
			}
			return err
		},
	}
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) { cobra.CheckErr(cmd.RunE(cmd, []string{"-h"})) })
	return cmd
}

// These are the daemons' values of GOGC: how much garbage a heap may have, in percent of what is in use. Go's default is 100.
const (
	// The controller's heap is large, and a change makes little garbage.
	controllerGCPercent = 30
	// Go counts global variables as being in use. The tables of gopacket, which the command capture needs, have 5 MiB, and so
	// about double the garbage that the node daemon's small heap may have.
	nodeGCPercent = 50
)

// limitGarbage sets GOGC, unless the environment has a value of its own.
func limitGarbage(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}
