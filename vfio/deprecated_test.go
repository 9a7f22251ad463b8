// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vfio

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestDeprecatedTimeouts has the write to one file of sysfs hang.
func TestDeprecatedTimeouts(t *testing.T) {
	const unbind, bind = 3 * time.Second, 25 * time.Second
	for file, want := range map[string]time.Duration{"unbind": unbind, "drivers_probe": bind} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t)
			h := m.handoffs()
			h.cfg.UnbindTimeout = unbind
			h.cfg.BindTimeout = bind
			resume := make(chan struct{})
			h.write = func(path, value string) error {
				if strings.HasSuffix(path, file) {
					<-resume
				}
				return m.write(path, value)
			}
			start := time.Now()
			err := h.Borrow(t.Context(), vf0, guest, nothing)
			if !errors.Is(err, errPending) || time.Since(start) != want {
				t.Errorf("%s: Borrow() = %v after %v, want a timeout after %v", file, err, time.Since(start), want)
			}
			close(resume)
			synctest.Wait()
		})
	}
}

func TestDeprecatedNegativeTimeouts(t *testing.T) {
	for want, cfg := range map[string]Config{"UnbindTimeout -1ns": {UnbindTimeout: -1}, "BindTimeout -1ns": {BindTimeout: -1}} {
		cfg.Dir = t.TempDir()
		cfg.Log = newMachine(t).handoffs().cfg.Log
		if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New() = %v, want %q", err, want)
		}
	}
}
