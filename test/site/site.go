// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package site is a lab with the product installed: the controller, a node daemon on each node,
// and the CNI plugin. The objects are in a directory or in the Kubernetes API. Tests and the
// demo act as the container runtime and as the cluster's users.
package site

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// Options describe a site.
type Options struct {
	Lab lab.Options
	// Bin is the folder that Build has filled.
	Bin string
	// NodeArgs and ControllerArgs are further flags of the daemons.
	NodeArgs, ControllerArgs []string
	// Env is added to the environment of all daemons.
	Env []string
	// NodeWrapper is a command that executes the node daemon, whose command line is appended to it. It then has to limit the
	// daemon's capabilities. Otherwise each daemon has those of its manifest.
	NodeWrapper []string
	// AnyVersion leaves out the flags that the version in Bin doesn't know. Each flag must have a value then.
	AnyVersion bool
	// Standalone runs both daemons as one process on the only node.
	Standalone bool
	// Kube is the control plane whose API has the objects. If it is nil, they are in a directory.
	Kube *kube.ControlPlane
	// Pool lends New a control plane that already has the manifests, if Kube is nil.
	Pool *kube.Pool
	// Beside puts the site's nodes into the cluster of another site, which has to outlive this
	// one: see lab.Options. Both sites use that one's objects.
	Beside *Site
	// Form is the daemons' --form. With one that is beside OVN-Kubernetes, the plugin type is ovn-dhcp.
	Form string
	// RBAC is the manifest of the daemons' rights in the API.
	RBAC string
	// Overlays is the folder deploy/overlays. If it is set, the API gets the overlay of Form in place of RBAC, with its
	// admission policies, and each daemon has a token that names its node.
	Overlays string
	// Components names the folders of deploy/components that are added to the overlay.
	Components []string
	// Chart is installed in place of RBAC and Overlays, and decides the form. The daemons have its flags, which those for
	// the lab's addresses and folders override. With New, the test fails if the API server denies a daemon's request.
	Chart *Chart

	installed bool // Kube has the manifests
}

// Site is a running site.
type Site struct {
	Lab *lab.Lab
	// Objects is the directory of objects that all daemons share, unless the objects are in the
	// Kubernetes API.
	Objects string
	// NodeEnv is added to the environment of each node daemon that is started.
	NodeEnv []string
	// FurtherNodeArgs are added to the flags of each node daemon that is started.
	FurtherNodeArgs []string

	options     Options
	objects     objects
	adds        addLog
	controllers [][]*daemon // by number, and then by zone
	nodes       []*daemon
	clocks      []*lab.Clock // boot clocks of the nodes' daemons; nil means the machine's
}

// commands are the packages of the product's commands.
const commands = "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cmd/ovn-..."

// BinEnv is the environment variable with a folder that Build has filled before, for tests that run where a compiler
// would be too slow.
const BinEnv = "LAB_BIN"

// Fetch downloads the modules that Build needs, since Build may run where there is no network. With BinEnv it does nothing.
func Fetch() error {
	if os.Getenv(BinEnv) != "" {
		return nil
	}
	if out, err := exec.Command("go", "list", "-deps", commands).CombinedOutput(); err != nil {
		return fmt.Errorf("download the modules of the commands: %w\n%s", err, out)
	}
	return nil
}

// Build builds the product's commands into a folder, with the tests' build tags. args are further arguments of "go build".
// Without information for a debugger, the commands link faster; a panic still prints its stack.
func Build(ctx context.Context, folder string, args ...string) error {
	args = slices.Concat([]string{"build", "-ldflags=-s -w", "-tags=" + testenv.Tags}, args, []string{"-o", folder + "/", commands})
	cmd := exec.CommandContext(ctx, "go", args...)
	if HasRaceDetector() && !slices.Contains(args, "-race") {
		// Only the race detector needs cgo. Without it, the commands share the compiled packages of the other tests.
		cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("build the commands: %w\n%s", err, out)
	}
	return nil
}

// HasRaceDetector reports whether this program is built with the race detector.
func HasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Start starts the lab and the daemons in it, and returns when they can be used.
func Start(ctx context.Context, o Options) (s *Site, err error) {
	if o.Beside != nil {
		o.Lab.Beside = o.Beside.Lab
	}
	if o.Chart != nil {
		o.Form = o.Chart.form
		o.Lab.ZonePerNode = o.Form == "interconnect"
	}
	l, err := lab.Start(ctx, o.Lab)
	if err != nil {
		return nil, err
	}
	s = &Site{Lab: l, Objects: filepath.Join(l.Dir, "objects"), options: o}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Stop())
		}
	}()
	switch {
	case o.Beside != nil:
		s.Objects, s.objects = o.Beside.Objects, o.Beside.objects
	case o.Kube == nil:
		s.objects = directory(s.Objects)
		err = os.Mkdir(s.Objects, 0o755)
	default:
		c := newCluster(o.Kube, o)
		s.objects = c
		if !o.installed {
			err = c.install(ctx, o)
		}
	}
	if c, ok := s.objects.(*cluster); ok && err == nil {
		err = c.join(ctx, l, o.Lab.ZonePerNode)
	}
	if err != nil {
		return s, err
	}
	s.nodes, s.clocks = make([]*daemon, len(l.Nodes)), make([]*lab.Clock, len(l.Nodes))
	if err := s.installPlugin(); err != nil {
		return s, err
	}
	// The controller comes first: node daemons may wait for the annotation's key.
	if !o.Standalone {
		if err := s.StartController(); err != nil {
			return s, err
		}
	}
	for i := range l.Nodes {
		if err := s.StartNode(ctx, i); err != nil {
			return s, err
		}
	}
	return s, nil
}

// Stop ends the daemons and the lab.
func (s *Site) Stop() error { return errors.Join(s.stopDaemons(), s.Lab.Stop()) }

func (s *Site) stopDaemons() error {
	var errs []error
	for i := range s.nodes {
		errs = append(errs, s.StopNode(i, syscall.SIGTERM))
	}
	for i := range s.controllers {
		errs = append(errs, s.StopController(i, syscall.SIGTERM))
	}
	for _, c := range s.clocks {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

// ControlPlane returns the control plane whose API has the objects, or nil if they are in a directory.
func (s *Site) ControlPlane() *kube.ControlPlane { return s.options.Kube }

// RunsPresentDaemons reports whether a controller and the daemons of all nodes are running, and are those of this source tree.
func (s *Site) RunsPresentDaemons() bool {
	isStopped := func(d *daemon) bool { return d == nil || !hasRunningThread(d.Cmd.Process.Pid) }
	allRun := func(daemons []*daemon) bool { return len(daemons) > 0 && !slices.ContainsFunc(daemons, isStopped) }
	return !s.options.AnyVersion && allRun(s.nodes) && (s.options.Standalone || slices.ContainsFunc(s.controllers, allRun))
}

// NodePID returns the process ID of the i-th node's running daemon.
func (s *Site) NodePID(i int) int { return s.nodes[i].Cmd.Process.Pid }

// StateDir returns the directory with the records of the i-th node's daemon.
func (s *Site) StateDir(i int) string { return filepath.Join(s.Lab.Nodes[i].Dir, "state") }

// StartNode starts the daemon of the i-th node and returns when it listens.
func (s *Site) StartNode(ctx context.Context, i int) (err error) {
	n := s.Lab.Nodes[i]
	command := []string{"node"}
	if s.options.Standalone {
		command = []string{"standalone", "--nb", s.Lab.NB}
	}
	source, err := s.objects.flags(identity{nodeAccount, n.Name})
	if err != nil {
		return err
	}
	args := slices.Concat(command, s.options.Chart.flagsOn(n.Name, "node"), source, s.formArgs(),
		[]string{"--node-name", n.Name, "--cluster-id", "site", "--state-dir", s.StateDir(i), "--cni-bin-dir", s.options.Bin, "--log-level", "debug"}, s.options.NodeArgs, s.FurtherNodeArgs)
	wrapper, err := s.nodeWrapper()
	if err != nil {
		return err
	}
	args = slices.Concat(wrapper, []string{s.binary("ovn-dhcp-ipam")}, s.supported(args))
	if clock := s.clocks[i]; clock != nil {
		args = append(clock.Command(), args...)
	}
	// The daemon outlives ctx: it ends with StopNode, or with the lab.
	cmd := n.Command(context.WithoutCancel(ctx), args[0], args[1:]...)
	cmd.Env = append(append(cmd.Env, "OVN_DHCP_IPAM_WALL_CLOCK="+s.wallClock(i)), s.NodeEnv...)
	cmd.Env = append(cmd.Env, s.options.Env...)
	if s.nodes[i], err = s.startDaemon(cmd, filepath.Join(n.Dir, "node.log")); err != nil {
		return err
	}
	// For people who want to enter the node.
	if err := os.WriteFile(filepath.Join(n.Dir, "node.pid"), fmt.Appendln(nil, s.nodes[i].Cmd.Process.Pid), 0o644); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, poll.Timeout)
	defer cancel()
	return s.nodes[i].await(ctx, func() bool {
		conn, err := net.Dial("unix", s.CNISocket(i))
		return err == nil && conn.Close() == nil
	})
}

// nodeWrapper returns the command that executes the node daemon with its capabilities.
func (s *Site) nodeWrapper() ([]string, error) {
	if s.options.NodeWrapper != nil {
		return s.options.NodeWrapper, nil
	}
	if s.options.AnyVersion && !s.knowsSourceVersion() {
		return shipped.Wrapper("node", "NET_BIND_SERVICE") // versions up to v0.5.0 need it to renew a lease
	}
	return shipped.Wrapper("node")
}

// knowsSourceVersion reports whether the installed program prints the version of its source, as untagged builds after v0.5.0 do.
func (s *Site) knowsSourceVersion() bool {
	line, _ := exec.Command(s.binary("ovn-dhcp-ipam"), "version").Output() // the oldest versions lack the command
	return strings.Contains(string(line), "(source v")
}

// SetBootClock gives the daemon of the i-th node a boot clock that is ahead of the machine's,
// from its next start on.
func (s *Site) SetBootClock(i int, ahead time.Duration) error {
	clock, err := lab.NewClock(ahead)
	if err != nil {
		return fmt.Errorf("boot clock of node %d: %w", i, err)
	}
	if old := s.clocks[i]; old != nil {
		err = old.Close()
	}
	s.clocks[i] = clock
	return err
}

// SetWallClock sets the wall clock by which the daemon of the i-th node keeps its leases, while it runs too.
// Only commands with the build tag faultinjection have such a clock.
func (s *Site) SetWallClock(i int, ahead time.Duration) error {
	file := s.wallClock(i)
	if err := os.WriteFile(file+".new", []byte(ahead.String()), 0o644); err != nil {
		return fmt.Errorf("wall clock of node %d: %w", i, err)
	}
	return os.Rename(file+".new", file)
}

// wallClock returns the file that says how far a node's wall clock is ahead of the machine's.
func (s *Site) wallClock(i int) string { return filepath.Join(s.Lab.Nodes[i].Dir, "wallclock") }

// SignalNode sends a signal to the daemon of the i-th node.
func (s *Site) SignalNode(i int, sig syscall.Signal) error {
	return s.signal(s.nodes[i], sig)
}

// NodeEnded is ControllerEnded for the daemon of the i-th node.
func (s *Site) NodeEnded(ctx context.Context, i int) error {
	d := s.nodes[i]
	s.nodes[i] = nil
	return d.awaitEnd(ctx)
}

// StopNode is StopController for the daemon of the i-th node.
func (s *Site) StopNode(i int, sig syscall.Signal) error {
	d := s.nodes[i]
	s.nodes[i] = nil
	return d.stop(sig)
}

// Logs returns the logs of the product's daemons and of the DHCP server.
func (s *Site) Logs() string {
	var b strings.Builder
	for _, pattern := range []string{"*/node.log", "controller*.log", "*/dnsmasq.log"} {
		paths, _ := filepath.Glob(filepath.Join(s.Lab.Dir, pattern)) // the pattern is valid
		for _, path := range paths {
			data, err := os.ReadFile(path)
			fmt.Fprintf(&b, "== %s (%v)\n%s", path, err, data)
		}
	}
	return b.String()
}

// supported returns a command's name and arguments, without flags that the installed version doesn't know.
func (s *Site) supported(args []string) []string {
	if !s.options.AnyVersion {
		return args
	}
	usage, _ := exec.Command(s.binary("ovn-dhcp-ipam"), args[0], "--help").CombinedOutput() // the daemon's start reports an error
	known := args[:1]
	for pair := range slices.Chunk(args[1:], 2) {
		// Released versions print their flags with one dash.
		line := regexp.MustCompile(`(?m)^ +--?` + regexp.QuoteMeta(strings.TrimLeft(pair[0], "-")) + ` `)
		if line.Match(usage) {
			known = append(known, pair...)
		}
	}
	return known
}

func (s *Site) binary(name string) string { return filepath.Join(s.options.Bin, name) }

// daemon is one process of the product.
type daemon struct{ *lab.Process }

func (s *Site) startDaemon(cmd *exec.Cmd, log string) (*daemon, error) {
	p, err := s.Lab.StartProcess(cmd, log)
	if err != nil {
		return nil, err
	}
	return &daemon{p}, nil
}

// await waits until a condition holds. It returns an error if the daemon ends before that.
func (d *daemon) await(ctx context.Context, ready func() bool) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ready() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w", d.Cmd, ctx.Err())
		case <-d.Ended:
			return d.Failure()
		case <-tick.C:
		}
	}
	return nil
}

func (d *daemon) awaitEnd(ctx context.Context) error {
	select {
	case <-d.Ended:
		if d.crashed() {
			return d.Failure()
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s has not ended: %w", d.Cmd, ctx.Err())
	}
}

func (d *daemon) stop(sig syscall.Signal) error {
	if d == nil {
		return nil
	}
	if err := d.Cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-d.Ended:
	case <-time.After(time.Minute):
		return fmt.Errorf("%s did not end by %v", d.Cmd, sig)
	}
	if sig == syscall.SIGTERM && !d.Cmd.ProcessState.Success() || d.crashed() {
		return d.Failure()
	}
	return nil
}

// crashed reports whether the log, which has also that of earlier processes, tells of a panic or a data race.
// A panic that the daemon has recovered from counts, unless a test has injected it.
func (d *daemon) crashed() bool {
	log, err := os.ReadFile(d.Log)
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte("recovered from a panic")) && !bytes.Contains(line, []byte("injected fault")) {
			return true
		}
	}
	return err != nil || slices.ContainsFunc([]string{"panic: ", "fatal error: ", "DATA RACE"}, func(sign string) bool {
		return bytes.Contains(log, []byte(sign))
	})
}
