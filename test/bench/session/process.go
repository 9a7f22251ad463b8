// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package session

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// partEnv tells a process which part it measures. lab.LogsEnv is then the part's folder.
const partEnv = "BENCH_PART"

// The files that a part's process writes into its folder, beside the logs.
const (
	reasonFile  = "reason.txt"   // its error, or the stacks of its crash
	figuresFile = "figures.json" // one figure on each line
)

const (
	// longestGrace limits the time that a part has to end by itself after its limit, or after a signal.
	longestGrace = 30 * time.Second
	// reasonLines and reasonWidth limit what is printed of a reason, which can have whole logs.
	reasonLines = 8
	reasonWidth = 400
)

// Measure measures a part in a new process of this program, with arguments that lead it to Run.
// The part's tables go to out. Its folder stays only if it has failed.
func (s *Session) Measure(ctx context.Context, name string, args []string, out io.Writer) figures.Part {
	result := figures.Part{Name: name}
	if ctx.Err() != nil {
		result.Failure = "not started: " + context.Cause(ctx).Error()
		return result
	}
	folder, err := s.newFolder(name)
	if err != nil {
		result.Failure = err.Error()
		return result
	}
	began := time.Now()
	ended := s.execute(ctx, name, folder, args, out)
	result.Seconds = time.Since(began).Seconds()
	result.Figures, err = readFigures(filepath.Join(folder, figuresFile))
	switch {
	case ended != nil:
		err = ended
	case err == nil && len(result.Figures) == 0:
		err = errors.New("it has printed no figures")
	case err == nil:
		err = os.RemoveAll(folder)
	}
	if err != nil {
		result.Failure, result.Logs = shorten(err.Error()), folder
	}
	return result
}

func (s *Session) newFolder(part string) (string, error) {
	logs, err := filepath.Abs(s.Logs)
	if err != nil {
		return "", err
	}
	if strings.HasPrefix(logs+"/", "/run/") {
		return "", fmt.Errorf("-logs: %s is below /run, and a part has a /run of its own", logs)
	}
	if err := os.MkdirAll(logs, 0o755); err != nil {
		return "", err
	}
	return os.MkdirTemp(logs, part+"-")
}

// execute runs a part's process, and returns why it has failed.
func (s *Session) execute(ctx context.Context, name, folder string, args []string, out io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	grace := min(s.Limit, longestGrace)
	hangs := fmt.Errorf("it hangs: not done within %v", s.Limit)
	ctx, cancel := context.WithTimeoutCause(ctx, s.Limit+grace, hangs)
	defer cancel()
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Env = append(os.Environ(), partEnv+"="+name, lab.LogsEnv+"="+folder)
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	// In its own process group, it gets a terminal's signals only once: through this process.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = longestGrace
	cmd.Cancel = func() error {
		if context.Cause(ctx) == hangs {
			return cmd.Process.Signal(syscall.SIGQUIT) // for its stacks
		}
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	if err = cmd.Run(); err == nil {
		return nil
	}
	if reason, _ := os.ReadFile(filepath.Join(folder, reasonFile)); len(reason) > 0 { // one that is killed leaves none
		err = errors.New(string(reason))
	}
	return errors.Join(context.Cause(ctx), err)
}

func readFigures(file string) ([]figures.Figure, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var all []figures.Figure
	for line := range bytes.Lines(data) {
		var f figures.Figure
		if err := json.Unmarshal(line, &f); err != nil {
			return all, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, f)
	}
	return all, nil
}

// shorten returns the beginning of a reason.
func shorten(reason string) string {
	lines := strings.Split(strings.TrimSpace(reason), "\n")
	lines = lines[:min(len(lines), reasonLines)]
	for i, line := range lines {
		lines[i] = fmt.Sprintf("%.*s", reasonWidth, line)
	}
	return strings.Join(lines, "\n")
}
