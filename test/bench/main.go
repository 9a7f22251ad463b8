// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command bench measures the product on real parts. It prints each figure beside a yardstick
// from the same run: what the same thing costs without the product. Only their ratio can be
// compared between machines.
//
//	bench [FLAG...] BIN HELLO [PART...]
//
// BIN is the folder with the product's commands. HELLO is the program of test/bench/hello, built
// like them, and that of test/bench/leases is beside it. test/bench/README.md describes the parts,
// and "bench -h" the flags. Run it as root, in the module's root folder.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/ovnkube"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench has what the parts need.
type bench struct {
	bin   string // folder with the product's commands
	hello string // program
	tiny  bool   // whether the parts only show that they work
	// ovnFolder has the OVN of the labs.
	ovnFolder string
	// ovnkube is the build of OVN-Kubernetes that is measured too; "" for none.
	ovnkube ovnkube.Build
	// ovnKubernetes is the folder with the image and chart of OVN-Kubernetes; "" for none.
	ovnKubernetes string
}

// sized returns a number of pods, ports or samples: the one that is measured, or the tiny one.
// Every part must use it, because TestEveryPart runs them all at the tiny size.
func (b *bench) sized(full, tiny int) int {
	if b.tiny {
		return tiny
	}
	return full
}

// parts returns the measurements. Each prints a table of its own.
func (b *bench) parts() []session.Part {
	return []session.Part{
		{Name: "leases", Measure: b.leases},
		{Name: "shim", Measure: b.shim},
		{Name: "add", Measure: b.add},
		{Name: "burst", Measure: b.addBurst},
		{Name: "northd", Measure: b.addAmongPorts},
		{Name: "overlay", Measure: b.overlay},
		{Name: "layer3", Measure: b.layer3},
		{Name: "learn", Measure: b.learn},
		{Name: "adopt", Measure: b.adopt},
		{Name: importPart, Measure: b.importVMs},
		{Name: "trunk", Measure: b.trunk},
		{Name: "migration", Measure: b.migration},
		{Name: "failover", Measure: b.failover},
		{Name: "controller", Measure: b.controller},
		{Name: "policies", Measure: b.policies},
		{Name: "grants", Measure: b.grants},
		{Name: "ovn", Measure: b.ovn},
		{Name: "restart", Measure: b.largeRestart},
		{Name: "zone", Measure: b.zone},
		{Name: "largezone", Measure: b.largeZone},
		{Name: "vmlabels", Measure: b.vmLabels},
		{Name: "foreign", Measure: b.foreign},
		{Name: "conditions", Measure: b.conditions},
		{Name: "commands", Measure: b.commands},
		{Name: "inputs", Measure: b.inputs},
		{Name: "scale", Measure: b.scale, OnlyNamed: true},
		{Name: "pod", Measure: b.onePod},
		{Name: "idle", Measure: b.idleNode},
		{Name: "minimal", Measure: b.minimal},
		{Name: "cycles", Measure: b.cycles},
		{Name: "ovnkube", Measure: b.besideOVNKube, OnlyNamed: b.ovnkube == ""},
		{Name: nodePart, Measure: b.besideOVNKubeNode, OnlyNamed: b.ovnKubernetes == "", IsolatesItself: true},
	}
}

func run(args []string) (err error) {
	b := &bench{}
	s := &session.Session{Versions: b.versions}
	flags := flag.NewFlagSet("bench", flag.ExitOnError)
	s.AddFlags(flags)
	base := flags.String("against", "", "measure the named parts by turns with the commands in this `folder` too, and compare")
	timeWork := flags.Bool("speed", false, "time a fixed piece of work beside the measurements, as -against does")
	flags.Func("ovnkube", "also measure the build of OVN-Kubernetes in this `folder`", b.setOVNKube)
	flags.StringVar(&b.ovnKubernetes, "ovn-kubernetes", "", "also measure beside the OVN-Kubernetes whose image and chart are in this `folder`")
	flags.Parse(args) // exits with an error
	if flags.NArg() < 2 {
		return errors.New("usage: bench [FLAG...] BIN HELLO [PART...]; the parts are " + session.Names(b.parts()))
	}
	b.tiny = s.Tiny
	if b.bin, err = filepath.Abs(flags.Arg(0)); err != nil {
		return err
	}
	if b.hello, err = filepath.Abs(flags.Arg(1)); err != nil {
		return err
	}
	if err := b.useCurrentOVN(); err != nil {
		return err
	}
	names := flags.Args()[2:]
	if *base != "" {
		return b.against(s, *base, names)
	}
	if *timeWork {
		if err := machine.start(); err != nil {
			return err
		}
	}
	err = s.Run(b.parts(), names)
	if len(names) == 0 && b.ovnKubernetes == "" {
		fmt.Printf("\nThe part %s was left out, because %v.\n", nodePart, errNoOVNKubernetes)
	}
	return err
}

func (b *bench) setOVNKube(folder string) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	b.ovnkube = ovnkube.Build(folder)
	return b.ovnkube.Check()
}

// program returns the path of one of the product's commands.
func (b *bench) program(name string) string { return filepath.Join(b.bin, name) }
