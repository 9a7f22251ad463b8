// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOneSlotCoversSubtestsAndIsFreedAtTheEnd(t *testing.T) {
	folder := t.TempDir()
	if err := MakeSlots(folder, 1); err != nil {
		t.Fatal(err)
	}
	t.Setenv(SlotsEnv, folder)
	slot := filepath.Join(folder, "0")
	t.Run("holder", func(t *testing.T) {
		TakeSlot(t)
		TakeSlot(t)
		t.Run("subtest", func(t *testing.T) { TakeSlot(t) })
		if _, err := tryLock(slot); !errors.Is(err, syscall.EWOULDBLOCK) {
			t.Errorf("locking a slot that a test holds returns %v, want EWOULDBLOCK", err)
		}
		if holdsSlot(t.Name() + "2") {
			t.Error("a test whose name merely starts with the holder's counts as a holder")
		}
	})
	file, err := tryLock(slot)
	if err != nil {
		t.Fatalf("the slot is not free after its test: %v", err)
	}
	file.Close()
}

func TestSpareSlotIsOnlyTakenAfterIdleTime(t *testing.T) {
	folder := t.TempDir()
	if err := MakeSpareSlots(folder, 1); err != nil {
		t.Fatal(err)
	}
	const firstIdle = 3
	attempts := 0
	slot, err := lockAnySlot(folder, func() bool {
		attempts++
		return attempts >= firstIdle
	})
	if err != nil {
		t.Fatal(err)
	}
	defer slot.Close()
	if attempts != firstIdle {
		t.Errorf("the spare slot was taken at attempt %d, want %d", attempts, firstIdle)
	}
}

func TestIdleTime(t *testing.T) {
	const rest = "\ncpu0 1 2\ncpu1 1 2\nintr 5\n"
	before := parseProcessorTimes("cpu  1000 0 1000 1000 0 0 0 0 0 0" + rest)
	for name, test := range map[string]struct {
		stat   string
		usable int
		want   bool
	}{
		"half idle":              {"cpu  1060 0 1040 1100 0 0 0 0 0 0" + rest, 2, true},
		"busy":                   {"cpu  1150 0 1040 1010 0 0 0 0 0 0" + rest, 2, false},
		"taken by a hypervisor":  {"cpu  1010 0 1000 1010 0 0 0 180 0 0" + rest, 2, false},
		"limited to a processor": {"cpu  1060 0 1040 1100 0 0 0 0 0 0" + rest, 1, false},
		"no file":                {"", 2, false},
	} {
		if got := parseProcessorTimes(test.stat).idleSince(before, test.usable); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestFirstTestsHaveTheirOwnQueue(t *testing.T) {
	usual := queueOf(t)
	Declare(t, StartsFirst)
	t.Cleanup(func() { Declare(t) })
	t.Run("subtest", func(t *testing.T) {
		if queueOf(t) == usual {
			t.Error("the subtest of a test that starts first waits behind the other tests")
		}
	})
}

// failedTest is a test that claims to have failed.
type failedTest struct{ testing.TB }

func (failedTest) Failed() bool { return true }
func (failedTest) Name() string { return "TestLease/a pod's lease" }

func TestKeepLogs(t *testing.T) {
	root := t.TempDir()
	t.Setenv(LogsEnv, root)
	lab := filepath.Join(t.TempDir(), "lab1")
	if err := os.MkdirAll(filepath.Join(lab, "node1"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node1/node.log", "node1/conf.db"} {
		if err := os.WriteFile(filepath.Join(lab, name), []byte(name), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	KeepLogs(t, lab)
	if kept, err := os.ReadDir(root); err != nil || len(kept) != 0 {
		t.Errorf("a test that passes has kept %v (%v)", kept, err)
	}

	KeepLogs(failedTest{t}, lab)
	folder := filepath.Join(root, "TestLease/a_pod_s_lease/lab1/node1")
	if log, err := os.ReadFile(filepath.Join(folder, "node.log")); string(log) != "node1/node.log" {
		t.Errorf("the kept log has %q (%v)", log, err)
	}
	if _, err := os.Stat(filepath.Join(folder, "conf.db")); err == nil {
		t.Error("a file that is no log was kept")
	}
}
