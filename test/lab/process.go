// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// A Process is a program that runs beside the lab's own and logs to a file.
type Process struct {
	Cmd *exec.Cmd
	// Log is the path of the file with its output.
	Log string
	// Ended is closed when the process is reaped. How it ended is then in
	// Cmd.ProcessState.
	Ended <-chan struct{}
}

// StartProcess starts a command and appends its output to a file.
func StartProcess(cmd *exec.Cmd, log string) (*Process, error) {
	return startProcess(cmd, log, func(*os.ProcessState) {})
}

// StartProcess is like the function of that name, and counts the process towards the lab's ProcessorTime.
func (l *Lab) StartProcess(cmd *exec.Cmd, log string) (*Process, error) {
	return startProcess(cmd, log, l.addProcessorTime)
}

// ProcessorTime returns the processor time of the lab's daemons that have ended. It leaves out short commands.
func (l *Lab) ProcessorTime() time.Duration { return time.Duration(l.processorTime.Load()) }

func (l *Lab) addProcessorTime(ended *os.ProcessState) {
	l.processorTime.Add(int64(ended.UserTime() + ended.SystemTime()))
}

func startProcess(cmd *exec.Cmd, log string, onEnd func(*os.ProcessState)) (*Process, error) {
	out, err := openLog(log)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		cmd.Wait() // how it ended is in ProcessState
		onEnd(cmd.ProcessState)
		close(ended)
	}()
	return &Process{Cmd: cmd, Log: log, Ended: ended}, nil
}

// Failure returns an error that says how the process has ended, with its log.
func (p *Process) Failure() error {
	log, err := os.ReadFile(p.Log)
	if err != nil {
		log = []byte(err.Error())
	}
	return fmt.Errorf("%s ended: %v\n%s", p.Cmd, p.Cmd.ProcessState, log)
}

// Guard returns a context that also ends when the process does, since nobody should wait for it then.
func (p *Process) Guard(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-p.Ended:
			cancel(p.Failure())
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}
