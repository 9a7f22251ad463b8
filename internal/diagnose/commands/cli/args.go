// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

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
