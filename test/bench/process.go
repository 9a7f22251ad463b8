// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// endTimeout is how long a process may take to end after its signal.
const endTimeout = 30 * time.Second

// process is a daemon of the product.
type process struct{ *lab.Process }

// start starts a daemon and appends its output to a log file.
func start(cmd *exec.Cmd, log string) (*process, error) {
	p, err := lab.StartProcess(cmd, log)
	if err != nil {
		return nil, err
	}
	return &process{p}, nil
}

// stop ends the process with SIGTERM, and returns when it has ended.
func (p *process) stop() error {
	p.Cmd.Process.Signal(syscall.SIGTERM) // fails only when it has ended
	select {
	case <-p.Ended:
	case <-time.After(endTimeout):
		return fmt.Errorf("%s did not end within %v", p.Cmd, endTimeout)
	}
	if !p.Cmd.ProcessState.Success() {
		return p.Failure()
	}
	return nil
}

// cpu returns the processor time that the process has used so far, to 10 ms.
func (p *process) cpu() (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	// The third field follows the name, which can contain anything. utime and stime are the
	// 14th and the 15th, proc_pid_stat(5).
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	var ticks int64
	for _, f := range fields[11:13] {
		n, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, err
		}
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond, nil
}

// exactCPU returns the processor time that a process has used so far, in the scheduler's nanoseconds.
func exactCPU(pid int) (time.Duration, error) {
	const schedulerClock = 2
	var used unix.Timespec
	clock := ^int32(pid)<<3 | schedulerClock // as clock_getcpuclockid(3) computes it
	err := unix.ClockGettime(clock, &used)
	return time.Duration(used.Nano()), os.NewSyscallError("clock_gettime", err)
}

// idleTime is how long a process has to take next to no processor time to count as idle.
const idleTime = 500 * time.Millisecond

// idle waits until the process is idle, and returns the processor time that it has used by then.
func (p *process) idle(ctx context.Context) (time.Duration, error) {
	for {
		before, err := p.cpu()
		if err != nil {
			return 0, err
		}
		if err := sleep(ctx, idleTime); err != nil {
			return 0, fmt.Errorf("wait until the process is idle: %w", err)
		}
		after, err := p.cpu()
		if err != nil || after-before <= 10*time.Millisecond {
			return after, err
		}
	}
}

// peakMemory returns the process's peak memory in MiB.
func (p *process) peakMemory() (int, error) { return peakMemory(p.Cmd.Process.Pid) }

func peakMemory(pid int) (int, error) {
	kib, err := memory(strconv.Itoa(pid), "VmHWM:")
	return kib / 1024, err
}

// memory returns a field of /proc/PID/status in KiB.
func memory(pid, field string) (int, error) {
	status, err := os.ReadFile("/proc/" + pid + "/status")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(status)) {
		if value, ok := strings.CutPrefix(line, field); ok {
			return strconv.Atoi(strings.TrimSuffix(strings.TrimSpace(value), " kB"))
		}
	}
	return 0, fmt.Errorf("the kernel does not tell the memory of process %s", pid)
}
