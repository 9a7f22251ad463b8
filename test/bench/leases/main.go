// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command leases measures the daemon "ovn-dhcp-ipam dhcp" beside two others. One is the daemon
// that it can replace, "dhcp daemon" of the CNI project's plugins. The other is a bare packet
// socket, which is the lower bound. All three are measured in the same run, with the same pods
// and DHCP server.
//
// The plugin calls a daemon by net/rpc over a new connection. That alone takes longer than DHCP's
// messages. So the daemons are compared with the bare socket behind the same call.
//
//	leases [FLAG...] BIN [PART...]
//
// BIN is the folder with the product's commands. test/tools/build.sh builds the other daemon.
// The parts are single and held; all if none is named. "leases -h" lists the flags.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "leases:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 2 && args[0] == bareCommand {
		return serveBare(args[1])
	}
	var s session.Session
	flags := flag.NewFlagSet("leases", flag.ExitOnError)
	s.AddFlags(flags)
	flags.Parse(args) // exits with an error
	b := &bench{bin: flags.Arg(0), tiny: s.Tiny, table: &table{}}
	if flags.NArg() < 1 {
		return errors.New("usage: leases [FLAG...] BIN [PART...]; the parts are " + session.Names(b.parts()))
	}
	return s.Run(b.parts(), flags.Args()[1:])
}

// bench has what every measurement needs.
type bench struct {
	bin                  string // folder with the product's commands
	tiny                 bool   // whether the parts only show that they work
	dir                  string // on a disk
	ours, upstream, bare program
	network              *network
	server               *server
	table                *table
}

// sized returns a number of pods or rounds: the one that is measured, or the tiny one.
func (b *bench) sized(full, tiny int) int {
	if b.tiny {
		return tiny
	}
	return full
}

// find finds the programs to measure.
func (b *bench) find(ctx context.Context) error {
	bin, err := filepath.Abs(b.bin)
	if err != nil {
		return err
	}
	tools, err := kube.Tools(ctx, "dhcp")
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	b.ours, b.bare = ours(filepath.Join(bin, "ovn-dhcp-ipam")), servedBare(self)
	for _, dir := range filepath.SplitList(tools) {
		path := filepath.Join(dir, "dhcp")
		if _, err := os.Stat(path); err == nil {
			b.upstream = upstream(path)
			return nil
		}
	}
	return fmt.Errorf("there is no dhcp in %s", tools)
}

// parts returns the measurements. Each gets a lease for every pod of its network.
func (b *bench) parts() []session.Part {
	part := func(name string, pods int, measure func(context.Context) error) session.Part {
		return session.Part{Name: name, Measure: func(ctx context.Context) error { return b.measure(ctx, pods, measure) }}
	}
	return []session.Part{
		part("single", b.sized(100, 2), b.single),
		part("held", b.sized(500, 5), b.held),
	}
}

// measure makes a disk and a network, has a part add its rows to the table, and prints that.
func (b *bench) measure(ctx context.Context, pods int, part func(context.Context) error) (err error) {
	if b.dir, err = newDisk(ctx); err != nil {
		return err
	}
	if err := b.find(ctx); err != nil {
		return err
	}
	progress("making %d pods on a bridge", pods)
	if b.network, err = newNetwork(pods); err != nil {
		return err
	}
	b.server = &server{}
	if err := errors.Join(part(ctx), b.server.stop()); err != nil {
		return err
	}
	return b.table.print()
}
