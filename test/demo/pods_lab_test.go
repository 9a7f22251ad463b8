//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestMain(m *testing.M) { lab.Main(m, site.Fetch) }

// TestShellAddsAndRemovesPods types the commands of the demo's shell, on a site without the demo's scenes.
func TestShellAddsAndRemovesPods(t *testing.T) {
	f := folder(t.TempDir())
	bin := t.TempDir()
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", bin+"/demo", ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	daemons := os.Getenv(site.BinEnv)
	if daemons == "" {
		daemons = bin
		must(t, site.Build(t.Context(), daemons))
	}
	s := site.New(t, site.Options{Lab: lab.Options{Nodes: 2, Dir: f.run()}, Bin: daemons})
	must(t, s.PutNetwork(s.LAN()))
	must(t, serveControl(f, &control{}, &podControl{ctx: t.Context(), site: s}))
	shell := func(command string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "bash", "-c", shellSettings(f, bin, os.Getpid())+command).CombinedOutput()
		return string(out), err
	}
	prints := func(command, want string) {
		t.Helper()
		if out, err := shell(command); err != nil || !strings.Contains(out, want) {
			t.Fatalf("%s: %v: it prints %q, want %q", command, err, out, want)
		}
	}
	awaitLeases := func(want ...string) {
		t.Helper()
		poll.Eventually(t, func() error {
			leases, err := s.Lab.DHCP.Leases()
			if err == nil && len(leases) != len(want) {
				return fmt.Errorf("the DHCP server has the leases %v, want those of %v", leases, want)
			}
			return err
		})
	}

	// One name ends with the other, which must not confuse the command pod.
	prints("add_pod new", "Pod new on node1 has")
	prints("add_pod brand-new node2", "Pod brand-new on node2 has")
	prints("pod new ping -c 1 -w 30 "+s.Lab.Phys.Gateway.String(), "1 received")
	awaitLeases("new", "brand-new")

	vm := s.Pod("default", "vm", 0, "vm")
	vm.Labels = map[string]string{"vm.kubevirt.io/name": "vm"}
	must(t, s.PutPod(vm))
	for command, want := range map[string]string{
		"add_pod":           "usage: add_pod NAME [NODE]",
		"add_pod new":       `pod "new" already exists`,
		"add_pod New":       `pod name "New": `,
		"add_pod far node3": `node "node3": must be one of node1 to node2`,
		"remove_pod":        "usage: remove_pod NAME",
		"remove_pod far":    `pod "far" doesn't exist`,
		"remove_pod vm":     "runs a virtual machine",
	} {
		if out, err := shell(command); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v: it prints %q, want a failure with %q", command, err, out, want)
		}
	}

	prints("remove_pod brand-new", "Pod brand-new is removed")
	awaitLeases("new")
	prints("! pod brand-new true", "no pod brand-new")
	prints("add_pod brand-new", "Pod brand-new on node1 has")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
