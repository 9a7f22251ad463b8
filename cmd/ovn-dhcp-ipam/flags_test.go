// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
)

// rootHelp returns what --help prints under one of the program's names, and the commands that it lists, in their order.
func rootHelp(t *testing.T, name string) (help string, commands []string) {
	t.Helper()
	help, err := printed(t, func() error { return cli.Run(t.Context(), name, []string{"--help"}, daemons()...) })
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`).FindAllStringSubmatch(help, -1) {
		commands = append(commands, match[1])
	}
	return help, commands
}

func TestHelpBeginsWithDaemons(t *testing.T) {
	help, commands := rootHelp(t, cli.Program)
	beforeDaemons, _, _ := strings.Cut(help, "\nDaemons")
	if !strings.HasPrefix(help, "Run the daemons") || strings.Contains(beforeDaemons, "status") {
		t.Errorf("the help doesn't begin with the daemons:\n%s", help)
	}
	for _, daemon := range daemons() {
		if i := slices.Index(commands, daemon.Name()); i < 0 || i >= len(daemons()) {
			t.Errorf("%s is not among the first commands of %q", daemon.Name(), commands)
		}
	}
	if !slices.Contains(commands, "status") {
		t.Errorf("status is not among the commands %q", commands)
	}
}

// TestPluginHelpHasNoDaemons runs the daemons' program under the plugin's name, as a link to it does.
func TestPluginHelpHasNoDaemons(t *testing.T) {
	help, commands := rootHelp(t, cli.Plugin)
	if !strings.HasPrefix(help, "Show the DHCP addresses") || !strings.Contains(help, "kubectl ovn-dhcp -n shop trace pod/web") {
		t.Errorf("the help is not about the plugin:\n%s", help)
	}
	if strings.Contains(help, "Daemons") || !slices.Contains(commands, "status") {
		t.Errorf("the help has a group of daemons, or lacks status:\n%s", help)
	}
	for _, daemon := range daemons() {
		if slices.Contains(commands, daemon.Name()) {
			t.Errorf("the plugin's help lists the daemon %s", daemon.Name())
		}
	}
}

func TestHelpHasTwoDashes(t *testing.T) {
	oneDash := regexp.MustCompile(`(?m)(^|\s)-[a-z][a-z-]+`)
	for _, daemon := range daemons() {
		help := helpOf(t, daemon.Name())
		if flag := oneDash.FindString(help); flag != "" || !strings.Contains(help, "\n  --log-level level\n") {
			t.Errorf("the help of %s lacks --log-level, or has a flag with one dash (%q):\n%s", daemon.Name(), flag, help)
		}
	}
}

func TestFlagErrorsHaveTwoDashes(t *testing.T) {
	for argument, want := range map[string]string{
		"-colour":                    "flag provided but not defined: --colour;",
		"--colour":                   "flag provided but not defined: --colour;",
		"--log-level":                "flag needs an argument: --log-level;",
		"-log-level=loud":            `invalid value "loud" for flag --log-level:`,
		`--log-level=a" for flag -b`: `invalid value "a\" for flag -b" for flag --log-level:`,
		"--pprof=maybe":              `invalid boolean value "maybe" for --pprof:`,
	} {
		flags := newFlags("node", "")
		flags.addMetrics()
		_, err := flags.options.parse([]string{argument})
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: error %v, want one that starts with %q", argument, err, want)
		}
	}
}

func TestOneDashIsAccepted(t *testing.T) {
	flags := newFlags("node", "")
	_, err := flags.options.parse([]string{"-log-format", "json"})
	if err != nil || flags.format != "json" {
		t.Errorf("format %q and error %v, want json", flags.format, err)
	}
}

// TestWrongEndpointNamesItsFlag matters because health quotes only this error of a container that has exited.
func TestWrongEndpointNamesItsFlag(t *testing.T) {
	for _, flag := range []string{"--ovs-db", "--nb", "--sb"} {
		dir := t.TempDir()
		_, _, err := newStandalone([]string{"--objects", dir, "--state-dir", dir + "/state", "--cluster-id=test", flag + "=192.0.2.1"})
		if err == nil || !strings.HasPrefix(err.Error(), "flag "+flag) || !strings.Contains(err.Error(), `"192.0.2.1"`) {
			t.Errorf("%s: the error is %v, want one with the flag and its value", flag, err)
		}
	}
}
