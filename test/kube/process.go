// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// endTimeout is how long a process may take to end after its signal.
const endTimeout = 30 * time.Second

// process is a server of the control plane.
type process struct {
	*lab.Process
	reported time.Duration // the processor time that earlier tests have used
}

// start starts a server and appends its output to a log file.
func start(log, path string, args ...string) (*process, error) {
	p, err := lab.StartProcess(exec.Command(path, args...), log)
	if err != nil {
		return nil, err
	}
	return &process{Process: p}, nil
}

// await polls ready until it returns nil. It gives up when ctx is done or the process has ended.
func (p *process) await(ctx context.Context, ready func(context.Context) error) error {
	ctx, stop := p.Guard(ctx)
	defer stop()
	err := poll.Wait(ctx, func() error { return ready(ctx) })
	if err == nil {
		return nil
	}
	select {
	case <-p.Ended:
		return p.failure()
	default:
		return fmt.Errorf("wait for %s: %w", p.name(), err)
	}
}

// stop ends the process with a signal and waits until it has ended. It returns an error if the
// process had ended before.
func (p *process) stop(s syscall.Signal) error {
	select {
	case <-p.Ended:
		return p.failure()
	default:
	}
	p.Cmd.Process.Signal(s) // fails only when it has ended
	select {
	case <-p.Ended:
		return nil
	case <-time.After(endTimeout):
		return fmt.Errorf("%s (pid %d) did not end within %v of %v", p.name(), p.Cmd.Process.Pid, endTimeout, s)
	}
}

// reportProcessorTime reports what the server has used since the last report. It does nothing if the server has ended.
func (p *process) reportProcessorTime(t testing.TB) {
	if p == nil {
		return
	}
	running, err := procfs.NewProc(p.Cmd.Process.Pid)
	if err != nil {
		return
	}
	stat, err := running.Stat()
	if err != nil {
		return
	}
	total := time.Duration(stat.CPUTime() * float64(time.Second))
	testenv.ReportProcessorTime(t, total-p.reported)
	p.reported = total
}

func (p *process) name() string { return filepath.Base(p.Cmd.Path) }

// failure returns the error of a process that has ended by itself.
func (p *process) failure() error {
	return fmt.Errorf("%s ended by itself (%v); its log ends:\n%s", p.name(), p.Cmd.ProcessState, tail(p.Log, 5))
}

// tail returns the last n lines of a file, indented, or why it can't be read.
func tail(path string, n int) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return "\t" + err.Error()
	}
	lines := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	return "\t" + strings.Join(lines[max(0, len(lines)-n):], "\n\t")
}
