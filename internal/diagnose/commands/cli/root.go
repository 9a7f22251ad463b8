// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cli is the command line of ovn-dhcp-ipam and of its kubectl plugin. It builds for Linux, macOS and Windows.
//
// Don't set cobra's templates: with text/template in use, the linker keeps every exported method.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The names under which the program runs.
const (
	// Program is the name of the program that also has the daemons.
	Program = "ovn-dhcp-ipam"
	// Plugin is the file that kubectl runs for "kubectl ovn-dhcp".
	Plugin = "kubectl-ovn_dhcp"
	// completer is the file that kubectl runs to complete the plugin's arguments.
	completer = "kubectl_complete-ovn_dhcp"
)

// pluginCommand is how users call the plugin.
const pluginCommand = "kubectl ovn-dhcp"

// Main runs the process's command line and returns the exit status. name is Program or Plugin. It applies unless
// the executable has one of the names that kubectl looks for.
func Main(name string, daemons ...*cobra.Command) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	name = invokedAs(os.Args[0], name)
	err := Run(ctx, name, os.Args[1:], daemons...)
	if err == nil || errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return 0
	}
	if status, ok := errors.AsType[exitStatus](err); ok {
		return int(status)
	}
	prefix := "error:"
	if name == Program {
		prefix = Program + ":"
	}
	printLine(os.Stderr, "%s %v", prefix, err)
	return 1
}

func invokedAs(path, fallback string) string {
	name := strings.TrimSuffix(strings.ToLower(filepath.Base(path)), ".exe")
	if name == Plugin || name == completer {
		return name
	}
	return fallback
}

// Run runs a command line of the program with this name.
func Run(ctx context.Context, name string, args []string, daemons ...*cobra.Command) error {
	if name == completer {
		args = append([]string{cobra.ShellCompRequestCmd}, args...)
	}
	root := newRoot(name != Program, daemons)
	root.SetArgs(normalize(root, args))
	return root.ExecuteContext(ctx)
}

func newRoot(plugin bool, daemons []*cobra.Command) *cobra.Command {
	source := &sourceFlags{}
	root := newProgram()
	if plugin {
		root = newPlugin(source)
	}
	program := root.DisplayName()
	root.Args = rejectUnknownCommand
	root.SuggestionsMinimumDistance = 2
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w; see \"%s --help\"", err, cmd.CommandPath())
	})
	source.addKubernetes(root)
	addVersion(root)
	root.AddCommand(newStatus(program, source), newTrace(program, source), newPreflight(program, source))
	root.AddCommand(newHealthCommand(program, source))
	root.AddCommand(newCapture(program, source))
	root.AddCommand(newAudit(program, source), newAdopted(program, source), newRelease(program, source), newConvertRanges(program, source))
	root.AddCommand(newBundle(program, source))
	if !plugin {
		groupCommands(root, daemons)
	}
	for _, cmd := range append([]*cobra.Command{newAsk(), newDump()}, daemons...) {
		cmd.Hidden = plugin
		root.AddCommand(cmd)
	}
	root.PersistentFlags().BoolP("help", "h", false, "Show the help of the command")
	return root
}

// groupCommands makes the help list the daemons first, and then the commands that root has so far.
func groupCommands(root *cobra.Command, daemons []*cobra.Command) {
	forDaemons := &cobra.Group{ID: "daemons", Title: "Daemons, and commands that install them:"}
	forUsers := &cobra.Group{ID: "users", Title: fmt.Sprintf("Commands for users, also available as %q:", pluginCommand+" COMMAND")}
	root.AddGroup(forDaemons, forUsers)
	for _, cmd := range daemons {
		cmd.GroupID = forDaemons.ID
	}
	for _, cmd := range root.Commands() {
		cmd.GroupID = forUsers.ID
	}
}

func newProgram() *cobra.Command {
	return &cobra.Command{
		Use: Program,
		Long: `Run the daemons that give pods and virtual machines on OVN networks addresses from your existing DHCP server.
Each node needs "node", and each OVN northbound database needs "controller".

The flags at the end apply to the commands for users. For a daemon's flags, see "` + Program + ` DAEMON --help".`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return errors.Join(cmd.Usage(), errors.New("no command given"))
		},
	}
}

// newPlugin returns the plugin's root command, which is status under another name.
func newPlugin(source *sourceFlags) *cobra.Command {
	root := newStatus(pluginCommand, source)
	root.Use = Plugin
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: pluginCommand}
	root.Long = `Show the DHCP addresses of pods and virtual machines on OVN localnet, layer2 and layer3 networks, and trace
why an address is missing. If you don't specify a command, the plugin runs status.`
	root.Example = examples(pluginCommand, `
# Check the whole cluster
$ health

# List the pods of all namespaces with their addresses
$ status -A

# Find out why a pod has no address
$ -n shop trace pod/web

# Check a network on every node
$ trace network shop/lan

# Check a cluster before you install
$ preflight`)
	root.ValidArgsFunction = nil
	root.CompletionOptions.DisableDefaultCmd = true // kubectl's own script completes plugins
	return root
}

func rejectUnknownCommand(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if similar := root.SuggestionsFor(args[0]); len(similar) > 0 {
		return fmt.Errorf("unknown command %q; did you mean %q?", args[0], similar[0])
	}
	return fmt.Errorf("unknown command %q; see \"%s --help\"", args[0], root.CommandPath())
}

// examples indents the examples of a command, and replaces "$" with the program's name.
func examples(program, text string) string {
	text = strings.NewReplacer("\n#", "\n  #", "\n$", "\n  "+program).Replace(text)
	return strings.TrimPrefix(text, "\n")
}

// exitStatus is the error of a command that has already printed its result. Main exits with it, and prints nothing more.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// normalize rewrites a command line for cobra. It moves the verb to the front, and translates the syntax of Go's
// package flag, which earlier releases used: any flag can have one dash or two, and flags can follow "--".
func normalize(root *cobra.Command, args []string) []string {
	if len(args) > 1 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		last := len(args) - 1 // the word that is being completed
		return slices.Concat(args[:1], normalize(root, args[1:last]), args[last:])
	}
	rewritten, verb := flagsOf(root, root.Commands()...).rewrite(args)
	if verb < 0 {
		return rewritten
	}
	cmd, _, err := root.Find(args[verb : verb+1])
	if err != nil {
		return rewritten // cobra reports it
	}
	rest := slices.Concat(args[:verb], args[verb+1:])
	if !cmd.DisableFlagParsing {
		rest, _ = flagsOf(root, cmd).rewrite(rest)
	}
	return append([]string{args[verb]}, rest...)
}

// flagIndex has flags by their names and shorthands.
type flagIndex map[string]*pflag.Flag

func flagsOf(root *cobra.Command, commands ...*cobra.Command) flagIndex {
	index := flagIndex{}
	add := func(f *pflag.Flag) {
		index[f.Name] = f
		if f.Shorthand != "" {
			index[f.Shorthand] = f
		}
	}
	root.LocalFlags().VisitAll(add)
	for _, cmd := range commands {
		cmd.Flags().VisitAll(add)
	}
	return index
}

// rewrite returns args in pflag's syntax, and the index in args of the first positional argument, or -1.
func (index flagIndex) rewrite(args []string) (rewritten []string, first int) {
	rewritten = []string{} // for nil, cobra would read os.Args
	first = -1
	isValue := false
	for i, arg := range args {
		switch {
		case isValue:
			isValue = false
		case arg == "--":
			continue // no positional argument begins with a dash
		case strings.HasPrefix(arg, "-"):
			arg, isValue = index.rewriteFlag(arg)
		case first < 0:
			first = i
		}
		rewritten = append(rewritten, arg)
	}
	return rewritten, first
}

// rewriteFlag returns a flag in pflag's syntax, and reports whether the next argument is its value. A flag's whole
// name takes precedence over shorthands: -node is --node, not -n ode.
func (index flagIndex) rewriteFlag(arg string) (rewritten string, valueFollows bool) {
	bare := strings.TrimPrefix(arg[1:], "-")
	name, _, hasValue := strings.Cut(bare, "=")
	if f := index[name]; f != nil {
		return "--" + f.Name + bare[len(name):], !hasValue && f.NoOptDefVal == ""
	}
	shorthands := arg[1:] // such as -An or -owide
	for i, letter := range shorthands {
		f := index[string(letter)]
		if f == nil {
			break
		}
		if f.NoOptDefVal == "" {
			return arg, i == len(shorthands)-1
		}
	}
	return arg, false
}
