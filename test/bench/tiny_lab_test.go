// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestEveryPart runs each part at its tiny size, and doesn't judge its times.
func TestEveryPart(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Chdir("../..")
	bin := t.TempDir()
	// The Makefile builds them with the flags of "make build", so both share their compiled packages.
	if out, err := exec.CommandContext(t.Context(), "make", "bench-programs", "BIN="+bin).CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	saved := filepath.Join(bin, "figures.json")
	args := []string{"-tiny", "-parallel", "4", "-save", saved, bin, filepath.Join(bin, "bench/hello")}
	// One part needs an OVN-Kubernetes, which the tests don't have.
	parts := slices.DeleteFunc(new(bench).parts(), func(p session.Part) bool { return p.Name == nodePart })
	for _, p := range parts {
		args = append(args, p.Name)
	}
	out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "bench/bench"), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("bench: %v\n%s", err, summaryOf(string(out)))
	}
	if testing.Verbose() {
		t.Logf("%s", out)
	}
	run, err := figures.Load(saved)
	if err != nil || len(run.Parts) != len(parts) {
		t.Fatalf("%d of %d parts are saved, error %v", len(run.Parts), len(parts), err)
	}
	for _, p := range run.Parts {
		if len(p.Figures) == 0 {
			t.Errorf("%s has no figures", p.Name)
		}
		for _, f := range p.Figures {
			if !strings.ContainsAny(f.Got, "0123456789") || !strings.Contains(string(out), f.Name) {
				t.Errorf("%s: this figure has no number, or wasn't printed: %+v", p.Name, f)
			}
		}
	}
}

// summaryOf returns the end of the benchmark's output, which says why each part has failed and where its logs are.
// It returns the whole output if the benchmark has not got that far.
func summaryOf(out string) string {
	// The table of missed goals follows, and also begins with the column "part".
	start := regexp.MustCompile(`(?m)^part +took `).FindStringIndex(out)
	if start == nil {
		return out
	}
	return out[start[0]:]
}
