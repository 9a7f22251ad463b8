// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// speed tells how fast the machine is at the moment. A virtual machine's speed can double within seconds,
// because of others on the same processor. So speed does the same little piece of work over and over, beside
// the measurements, and takes its processor time. The work is of the kind that the controller does.
type speed struct {
	mu    sync.Mutex
	total time.Duration
	times int
}

// machine is the machine that all parts run on.
var machine speed

const (
	// workEvery is the time between two pieces of work. Each takes about a millisecond, in which it writes and
	// reads an object workTimes times.
	workEvery = 40 * time.Millisecond
	workTimes = 100
)

// start begins to work, until the process ends.
func (s *speed) start() error {
	if _, err := work(); err != nil {
		return fmt.Errorf("measure how fast the machine is: %w", err)
	}
	go func() {
		for range time.Tick(workEvery) {
			took, _ := work() // start has checked that this works
			s.mu.Lock()
			s.total, s.times = s.total+took, s.times+1
			s.mu.Unlock()
		}
	}()
	return nil
}

// work does the piece of work, and returns the processor time that the thread has taken for it.
func work() (time.Duration, error) {
	object := map[string]map[string]string{"external_ids": {"namespace": "default", "pod": "true", "network": "lan"}, "options": {"requested-chassis": "node1"}}
	return threadTime(workTimes, func() error {
		text, err := json.Marshal(object)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &map[string]map[string]string{})
	})
}

// threadTime returns the processor time that the thread takes for n calls of do.
func threadTime(n int, do func() error) (time.Duration, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var began, ended unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &began); err != nil {
		return 0, err
	}
	for range n {
		if err := do(); err != nil {
			return 0, err
		}
	}
	err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ended)
	return time.Duration(ended.Nano() - began.Nano()), err
}

// lap returns the mean time of a piece of work since the last lap; 0 if none was done.
func (s *speed) lap() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	mean := s.total / time.Duration(max(1, s.times))
	s.total, s.times = 0, 0
	return mean
}
