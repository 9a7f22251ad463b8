// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"context"
	"os"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"k8s.io/apimachinery/pkg/util/wait"
)

// signal sends a signal to one of the product's daemons.
//
// SIGSTOP stands for the loss of one machine. A daemon that stopped while it held the lock of the object directory would block
// the daemons of all other nodes too, so it is stopped while it doesn't hold that lock.
func (s *Site) signal(d *daemon, sig syscall.Signal) error {
	dir, isDirectory := s.objects.(directory)
	if sig != syscall.SIGSTOP || !isDirectory {
		return d.Cmd.Process.Signal(sig)
	}
	return dir.locked(func() error { return stopProcess(d.Cmd.Process) })
}

// stopProcess sends SIGSTOP, and waits until it has taken effect.
func stopProcess(p *os.Process) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return wait.PollUntilContextTimeout(context.Background(), time.Millisecond, time.Minute, true, func(context.Context) (bool, error) {
		return !hasRunningThread(p.Pid), nil
	})
}

func hasRunningThread(pid int) bool {
	const stopped, zombie = "T", "Z"
	threads, _ := procfs.AllThreads(pid) // a process that has exited has none
	for _, thread := range threads {
		stat, err := thread.Stat()
		if err == nil && stat.State != stopped && stat.State != zombie {
			return true
		}
	}
	return false
}
