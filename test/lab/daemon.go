// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// pollInterval is the time between two looks at a condition that can only be polled.
const pollInterval = 5 * time.Millisecond

// endTimeout is how long a process may take to end after its signal.
const endTimeout = time.Minute

// All daemons of OVS and OVN log to standard error, which is their log file. So the file also
// has their last messages.
const (
	logToConsole = "-vconsole:info"
	noSyslog     = "-vsyslog:off"
)

// A daemon is a process that runs until it is told to end. It may be started again.
type daemon struct {
	name string // in messages, like "node1/ovs-vswitchd"
	log  string // the path of its log
	lab  *Lab

	mu       sync.Mutex // guards the fields below, which are those of the newest process
	cmd      *exec.Cmd
	process  *os.Process
	stopping *atomic.Bool
	ended    chan struct{} // closed when the process is reaped
}

// spawn starts cmd as a daemon that logs to dir/NAME.log. If it ends before it
// is told to, the lab has failed.
func (l *Lab) spawn(dir, name string, cmd *exec.Cmd) (*daemon, error) {
	d := &daemon{name: filepath.Join(filepath.Base(dir), name), log: filepath.Join(dir, name+".log"), lab: l}
	if err := d.run(cmd); err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.daemons = append(l.daemons, d)
	l.mu.Unlock()
	return d, nil
}

// run starts the daemon's process.
func (d *daemon) run(cmd *exec.Cmd) error {
	log, err := openLog(d.log)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", d.name, err)
	}
	d.lab.log.Debug("daemon started", "name", d.name, "pid", cmd.Process.Pid)
	stopping, ended := new(atomic.Bool), make(chan struct{})
	go func() {
		cmd.Wait() // how it ended is in ProcessState
		d.lab.addProcessorTime(cmd.ProcessState)
		if !stopping.Load() {
			d.lab.fail(fmt.Errorf("%s ended by itself (%v); its log ends:\n%s", d.name, cmd.ProcessState, tail(d.log, 5)))
		}
		close(ended)
	}()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cmd, d.process, d.stopping, d.ended = cmd, cmd.Process, stopping, ended
	return nil
}

// signal tells the daemon to end.
func (d *daemon) signal(s syscall.Signal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopping.Store(true)
	d.process.Signal(s) // fails only when it has ended
}

// wait waits until the daemon has ended, for at most endTimeout.
func (d *daemon) wait() error {
	d.mu.Lock()
	ended, pid := d.ended, d.process.Pid
	d.mu.Unlock()
	select {
	case <-ended:
		return nil
	case <-time.After(endTimeout):
		return fmt.Errorf("%s (pid %d) did not end within %v", d.name, pid, endTimeout)
	}
}

// await polls ready until it returns true or ctx is done.
func await(ctx context.Context, what string, ready func() bool) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for !ready() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", what, context.Cause(ctx))
		case <-tick.C:
		}
	}
	return nil
}

// awaitSocket waits until somebody listens on the unix socket.
func awaitSocket(ctx context.Context, path string) error {
	return await(ctx, path, func() bool {
		c, err := net.Dial("unix", path)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

// output runs a short command and returns its standard output without the last newline. The
// error has what the command wrote to standard error.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return "", fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return strings.TrimSuffix(string(out), "\n"), nil
}

// readLog returns a whole file, or why it can't be read.
func readLog(path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// tail returns the last n lines of a file, indented, or why it can't be read.
func tail(path string, n int) string {
	lines := strings.Split(strings.TrimRight(readLog(path), "\n"), "\n")
	return "\t" + strings.Join(lines[max(0, len(lines)-n):], "\n\t")
}
