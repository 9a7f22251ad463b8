// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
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

var binFolders onceEach[string]

// commands builds the commands of a source tree once, and returns their folder.
func commands(t *testing.T, source string) string {
	t.Helper()
	return binFolders.get(source, func() string {
		bin, err := os.MkdirTemp("", "bin") // goes with the lab's mount namespace
		must(t, err)
		output(t, goCommand(source, "build", "-ldflags=-w", "-o", bin+"/", "./cmd/ovn-..."))
		return bin
	})
}

// testSite is a site whose methods end the test at an error.
type testSite struct {
	*site.Site
	t     *testing.T
	setup setup
	// node is the node that the methods work on.
	node int
	// api is nil if the objects are in a directory.
	api *kube.ControlPlane
}

// on returns the same site, with methods that work on a node and its zone.
func (s testSite) on(node int) testSite {
	s.node = node
	return s
}

func startSite(t *testing.T, options site.Options) testSite {
	t.Helper()
	return testSite{Site: site.New(t, options), t: t, api: options.Kube}
}

// startDHCPCommand starts the dhcp command, which runs until stop is called or the test ends. It must then exit with status 0.
func (s testSite) startDHCPCommand(cmd *exec.Cmd) (process *lab.Process, stop func()) {
	s.t.Helper()
	process, err := lab.StartProcess(cmd, filepath.Join(s.Lab.Dir, "dhcp.log"))
	must(s.t, err)
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // if it has ended already, the exit status tells why
		<-process.Ended
		if !cmd.ProcessState.Success() {
			s.t.Errorf("the dhcp command ended with %v", cmd.ProcessState)
		}
	})
	s.t.Cleanup(stop)
	return process, stop
}

func (s testSite) onNode(name string, args ...string) []byte {
	s.t.Helper()
	return output(s.t, s.Lab.Nodes[s.node].Command(s.t.Context(), name, args...))
}

func (s testSite) inPod(sandbox, name string, args ...string) []byte {
	s.t.Helper()
	return output(s.t, s.Lab.InNetns(s.t.Context(), sandbox, name, args...))
}

// ping sends one echo request. args are further options of ping, and the destination.
func (s testSite) ping(sandbox string, args ...string) error {
	err := s.Lab.InNetns(s.t.Context(), sandbox, "ping", append([]string{"-c1", "-W1"}, args...)...).Run()
	if err != nil {
		return fmt.Errorf("ping %s in %s: %w", strings.Join(args, " "), sandbox, err)
	}
	return nil
}
