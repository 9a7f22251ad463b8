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
		if flag := oneDash.FindString(help); flag != "" || !strings.Contains(help, " --log-level level ") {
			t.Errorf("the help of %s lacks --log-level, or has a flag with one dash (%q):\n%s", daemon.Name(), flag, help)
		}
	}
}

func TestFlagErrorsNameTheFlag(t *testing.T) {
	for argument, want := range map[string]string{
		"--colour":         "unknown flag: --colour;",
		"--log-level":      "flag needs an argument: --log-level;",
		"--log-level=loud": `invalid argument "loud" for "--log-level" flag:`,
		"--pprof=maybe":    `invalid argument "maybe" for "--pprof" flag:`,
		"-log-level=loud":  `invalid argument "loud" for "--log-level" flag:`,
		"-colour":          "unknown shorthand flag: 'c' in -colour;",
	} {
		flags := newFlags("node", "")
		flags.addMetrics()
		_, err := flags.parse([]string{argument})
		if err == nil || !strings.HasPrefix(err.Error(), want) || !strings.HasSuffix(err.Error(), `; see "ovn-dhcp-ipam node --help"`) {
			t.Errorf("%s: error %v, want one that starts with %q and points to the help", argument, err, want)
		}
	}
}

func TestHelpIsNoError(t *testing.T) {
	for line, usage := range map[string]string{"node -h": "node", "node -help": "node", "node --probe --help": "node", "dhcp daemon -help": "dhcp daemon"} {
		help, err := printed(t, func() error { return cli.Run(t.Context(), cli.Program, strings.Fields(line), daemons()...) })
		if err != nil || strings.Count(help, "\nUsage: ovn-dhcp-ipam "+usage+" [FLAGS]\n") != 1 {
			t.Errorf("%s: error %v, and the output is:\n%s", line, err, help)
		}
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
