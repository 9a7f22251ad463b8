// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command demo runs a site that stays up: a two-node lab with a DHCP server, the
// product's daemons, two pods and three virtual machines.
package main

import (
	"errors"
	"fmt"
	"os"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 3 {
		return errors.New("usage: demo up|serve|down LAB_DIR BIN_DIR, demo dhcp|vm LAB_DIR stop|start|restart, or demo add_pod|remove_pod LAB_DIR NAME")
	}
	f := folder(args[1])
	switch args[0] {
	case "up":
		return up(f, args[2])
	case "serve":
		return serve(f, args[2])
	case "down":
		return down(f)
	case "dhcp":
		return callControl(f, "Demo.DHCP", args[2])
	case "vm":
		return callControl(f, "Demo.VM", args[2])
	case "add_pod":
		return callControl(f, "Pods.Add", args[2])
	case "remove_pod":
		return callControl(f, "Pods.Remove", args[2])
	}
	return fmt.Errorf("unknown command %q", args[0])
}
