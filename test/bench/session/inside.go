// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// Folder returns the folder of the part that this process measures. It stays if the part fails.
func Folder() string { return os.Getenv(lab.LogsEnv) }

// measureHere is the rest of a part's process.
func (s *Session) measureHere(parts []Part, name string) {
	err := s.measureIsolated(parts, name)
	if err == nil {
		os.Exit(0)
	}
	if failed := os.WriteFile(filepath.Join(Folder(), reasonFile), fmt.Appendln(nil, err), 0o644); failed != nil {
		fmt.Fprintln(os.Stderr, errors.Join(err, failed))
	}
	os.Exit(1)
}

func (s *Session) measureIsolated(parts []Part, name string) error {
	chosen, err := Choose(parts, []string{name})
	if err != nil {
		return err
	}
	if !chosen[0].IsolatesItself {
		if err := lab.Isolate(); err != nil {
			return err
		}
	}
	// A program that the part starts may have parts of its own.
	if err := os.Unsetenv(partEnv); err != nil {
		return err
	}
	if err := createFiles(); err != nil {
		return err
	}
	ctx, stop := Interruptible()
	defer stop()
	ctx, cancel := context.WithTimeoutCause(ctx, s.Limit, fmt.Errorf("not done within %v", s.Limit))
	defer cancel()
	if err := chosen[0].Measure(ctx); err != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	return nil
}

// createFiles creates the part's files, and has a crash written to the one for the reason.
func createFiles() error {
	if err := os.WriteFile(filepath.Join(Folder(), figuresFile), nil, 0o644); err != nil {
		return err
	}
	reason, err := os.Create(filepath.Join(Folder(), reasonFile))
	if err != nil {
		return err
	}
	defer reason.Close()
	return debug.SetCrashOutput(reason, debug.CrashOptions{})
}

// Record adds a figure to the result of the part that this process measures.
func Record(f figures.Figure) error {
	// A yardstick can be too small for its clock.
	if math.IsNaN(f.Ratio) || math.IsInf(f.Ratio, 0) {
		f.Ratio = 0
	}
	file, err := os.OpenFile(filepath.Join(Folder(), figuresFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(file).Encode(f), file.Close())
}
