// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

const (
	lockName = ".lock"
	// lockInterval is the time between tries to get the lock, which is held for milliseconds.
	lockInterval = 2 * time.Millisecond
	// turnTimeout limits the wait for a turn, since the daemon that has it may be frozen.
	turnTimeout = time.Second
)

// lock takes the directory's lock, which programs hold while they change an object.
func (d *Dir) lock(ctx context.Context) (unlock func() error, err error) {
	// Only one goroutine polls. Many would take the processor from the one that holds the lock.
	leaveQueue, err := d.lockQueue.Lock(ctx, lockName, nil)
	if err != nil {
		return nil, fmt.Errorf("lock object directory by %s: %w", filepath.Join(d.path, lockName), err)
	}
	defer leaveQueue()
	f, err := os.OpenFile(filepath.Join(d.path, lockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock object directory: %w", err)
	}
	endTurn := d.waitForTurn(ctx)
	defer endTurn()
	if err := waitForLock(ctx, f); err != nil {
		return nil, errors.Join(fmt.Errorf("lock object directory by %s: %w", f.Name(), err), f.Close())
	}
	return f.Close, nil // releases the lock
}

// waitForTurn makes the caller the next daemon to get the lock. Without turns, a daemon with many writes would take the
// lock again before anybody else sees it free. The turn is a lock on the folder itself. It only adds fairness, so errors
// are ignored, such as that of a file system that can't lock a folder.
func (d *Dir) waitForTurn(ctx context.Context) (endTurn func()) {
	folder, err := os.Open(d.path)
	if err != nil {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	_ = waitForLock(ctx, folder)
	return func() { _ = folder.Close() }
}

func waitForLock(ctx context.Context, f *os.File) error {
	return wait.PollUntilContextCancel(ctx, lockInterval, true, func(context.Context) (bool, error) {
		return tryLock(f)
	})
}
