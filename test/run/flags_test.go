// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// TestTestsShareCompiledPackagesWithCommands checks the compiler's flags in GOFLAGS, which the Makefile sets. If they
// depend on who imports a package, Go compiles that package, and all that import it, once for each set of flags.
func TestTestsShareCompiledPackagesWithCommands(t *testing.T) {
	module := t.TempDir()
	err := os.CopyFS(module, fstest.MapFS{
		"go.mod":       {Data: []byte("module example.org/only\n")},
		"only_test.go": {Data: []byte("package only\nimport _ \"testing\"\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	buildIDOfRuntime := func(args ...string) string {
		list := []string{"list", "-export", "-deps", "-f", `{{if eq .ImportPath "runtime"}}{{.BuildID}}{{end}}`}
		out, err := goCommand(t.Context(), module, append(list, args...)...).Output()
		if err != nil {
			t.Fatal(commandError("go list", err))
		}
		return strings.TrimSpace(string(out))
	}
	forCommands, forTests := buildIDOfRuntime("runtime"), buildIDOfRuntime("-test", ".")
	if forCommands == "" || forTests != forCommands {
		t.Errorf("with GOFLAGS=%q, the package runtime has the build ID %q in a test, and %q in a command",
			os.Getenv("GOFLAGS"), forTests, forCommands)
	}
}
