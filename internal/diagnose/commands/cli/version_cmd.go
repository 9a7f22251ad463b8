// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// sourceVersion is the version that the chart and the manifests have too. deploy/set-version.sh changes it.
const sourceVersion = "v0.11.0-dev"

// addVersion adds the command version and the flag --version, which print the same line.
func addVersion(root *cobra.Command) {
	root.AddCommand(&cobra.Command{
		Use:                "version",
		Short:              "Print the version",
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // such as kubectl's --client
		RunE:               func(*cobra.Command, []string) error { return printVersion() },
	})
	version := root.Flags().Bool("version", false, "Print the version")
	run := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *version {
			return printVersion()
		}
		return run(cmd, args)
	}
}

func printVersion() error {
	_, err := fmt.Println(Version())
	return err
}

// Version returns the line that the command version prints.
func Version() string {
	built := "(unknown)"
	if info, ok := debug.ReadBuildInfo(); ok {
		built = info.Main.Version
	}
	return versionLine(built, runtime.Version())
}

// versionLine adds sourceVersion unless Go has found the same in a tag. Without a tag, Go knows at most the commit.
func versionLine(built, goVersion string) string {
	line := fmt.Sprintf("%s %s %s", Program, built, goVersion)
	if built == sourceVersion {
		return line
	}
	return line + " (source " + sourceVersion + ")"
}
