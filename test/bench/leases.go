// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
)

// leases runs the program of test/bench/leases, which is beside HELLO, and takes over its figures.
func (b *bench) leases(ctx context.Context) error {
	saved := filepath.Join(session.Folder(), "leases.json")
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(b.hello), "leases"),
		fmt.Sprintf("-tiny=%t", b.tiny), "-logs", session.Folder(), "-save", saved, b.bin)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	ended := cmd.Run()
	run, err := figures.Load(saved)
	var errs []error
	for _, p := range run.Parts {
		if p.Failure != "" {
			errs = append(errs, fmt.Errorf("%s: %s", p.Name, p.Failure))
		}
		for _, f := range p.Figures {
			errs = append(errs, session.Record(f))
		}
	}
	return errors.Join(append(errs, ended, err)...)
}
