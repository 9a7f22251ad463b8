// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestMain(m *testing.M) {
	// By default, each process with the race detector sleeps for a second before it exits.
	if err := os.Setenv("GORACE", "halt_on_error=1 atexit_sleep_ms=0"); err != nil {
		panic(err)
	}
	lab.Main(m, site.Fetch)
}

var (
	building sync.Mutex
	built    = map[string]string{}
)

// commands builds the commands of a source tree once, and returns their folder.
func commands(t *testing.T, source string) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	if built[source] == "" {
		bin, err := os.MkdirTemp("", "bin") // goes with the lab's mount namespace
		must(t, err)
		output(t, goCommand(source, "build", "-o", bin+"/", "./cmd/ovn-..."))
		built[source] = bin
	}
	return built[source]
}

// testSite is a site of one node, whose methods end the test at an error.
type testSite struct {
	*site.Site
	t *testing.T
}

func startSite(t *testing.T, options site.Options) testSite {
	t.Helper()
	return testSite{site.New(t, options), t}
}

// eventually waits until check returns nil.
func (s testSite) eventually(check func() error) {
	s.t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			s.t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (s testSite) onNode(name string, args ...string) []byte {
	s.t.Helper()
	return output(s.t, s.Lab.Nodes[0].Command(s.t.Context(), name, args...))
}

func (s testSite) inPod(sandbox, name string, args ...string) []byte {
	s.t.Helper()
	return output(s.t, s.Lab.InNetns(s.t.Context(), sandbox, name, args...))
}

func (s testSite) ping(sandbox, addr string) error {
	if err := s.Lab.InNetns(s.t.Context(), sandbox, "ping", "-c1", "-W1", addr).Run(); err != nil {
		return fmt.Errorf("ping from %s to %s: %w", sandbox, addr, err)
	}
	return nil
}
