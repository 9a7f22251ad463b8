// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// SlotsEnv is the environment variable with the folder that MakeSlots has filled. Each file in it is a slot, which a
// test locks while it has a lab. All packages of a run share the folder. Without it, only go test's -parallel limits labs.
const SlotsEnv = "TEST_SLOTS"

// SlotAttr is the attribute that a test reports with the value SlotWaiting, and then with SlotTaken. The runner leaves
// the time in between out of the test's duration.
const (
	SlotAttr    = "slot"
	SlotWaiting = "waiting"
	SlotTaken   = "taken"
)

// slotPause is the time between two attempts to lock a slot.
const slotPause = 50 * time.Millisecond

// sparePrefix begins the names of spare slots.
const sparePrefix = "spare"

// MakeSlots creates n slots in a folder.
func MakeSlots(folder string, n int) error { return makeSlots(folder, "", n) }

// MakeSpareSlots adds n slots that a test only takes after it has seen idle processors. So a busy machine gets no more
// labs, and a machine whose labs all wait for timers does.
func MakeSpareSlots(folder string, n int) error { return makeSlots(folder, sparePrefix, n) }

func makeSlots(folder, prefix string, n int) error {
	for i := range n {
		if err := os.WriteFile(filepath.Join(folder, prefix+strconv.Itoa(i)), nil, 0o644); err != nil {
			return err
		}
	}
	return nil
}

var (
	// queue lets one test of this process compete for a slot at a time, so that a package with many waiting tests
	// doesn't starve the other packages.
	queue sync.Mutex
	// firstQueue is the queue of the tests with the trait StartsFirst.
	firstQueue sync.Mutex
	// holders has the names of this process's tests that hold a slot.
	holders sync.Map
)

// TakeSlot waits for a free slot, and holds it until the test ends. One slot covers all labs and control planes of a
// test and its subtests. So no test waits for a slot while it holds one, which could be a deadlock.
func TakeSlot(t testing.TB) {
	t.Helper()
	folder := os.Getenv(SlotsEnv)
	if folder == "" || holdsSlot(t.Name()) {
		return
	}
	t.Attr(SlotAttr, SlotWaiting)
	turn := queueOf(t)
	turn.Lock()
	slot, err := lockAnySlot(folder, newIdleMeter().wasIdle)
	turn.Unlock()
	if err != nil {
		t.Fatalf("%s=%q: %v", SlotsEnv, folder, err)
	}
	t.Attr(SlotAttr, SlotTaken)
	holders.Store(t.Name(), true)
	t.Cleanup(func() {
		holders.Delete(t.Name())
		slot.Close()
	})
}

// queueOf returns the queue in which a test or subtest waits.
func queueOf(t testing.TB) *sync.Mutex {
	if Has(t, StartsFirst) {
		return &firstQueue
	}
	return &queue
}

// holdsSlot reports whether a test or one of its parents holds a slot.
func holdsSlot(test string) bool {
	for {
		if _, ok := holders.Load(test); ok {
			return true
		}
		end := strings.LastIndex(test, "/")
		if end < 0 {
			return false
		}
		test = test[:end]
	}
}

// lockAnySlot waits until it has locked a file in the folder. Closing the file, or the end of the process, unlocks it.
// It tries the spare slots only when wasIdle returns true.
func lockAnySlot(folder string, wasIdle func() bool) (*os.File, error) {
	slots, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	if len(slots) == 0 {
		return nil, errors.New("the folder has no slots")
	}
	for {
		idle := wasIdle()
		for _, slot := range slots {
			if !idle && strings.HasPrefix(slot.Name(), sparePrefix) {
				continue
			}
			file, err := tryLock(filepath.Join(folder, slot.Name()))
			if !errors.Is(err, syscall.EWOULDBLOCK) {
				return file, err
			}
		}
		time.Sleep(slotPause)
	}
}

func tryLock(path string) (*os.File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return file, nil
}
