// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// checkpointInterval is the time between two writes of the checkpoints. A crash makes a gap seem longer by up to that much.
const checkpointInterval = 10 * time.Second

// checkpoints holds for each port the last time at which it was watched and its entry had all findings. From that the next
// daemon knows when the gap began, and an idle port costs no write to the API. The file is not synced: without it, the gap
// begins at the entry's last write.
type checkpoints struct {
	file      string
	mu        sync.Mutex
	times     map[string]time.Time // by the attachment's key
	isChanged bool
}

func readCheckpoints(file string) *checkpoints {
	c := &checkpoints{file: file}
	data, err := os.ReadFile(file)
	c.isChanged = err == nil // It may have attachments that are gone.
	if json.Unmarshal(data, &c.times) != nil || c.times == nil {
		c.times = map[string]time.Time{}
	}
	return c
}

func (c *checkpoints) get(key string) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.times[key]
}

func (c *checkpoints) set(key string, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.times[key] = at
	c.isChanged = true
}

// takeChanges forgets the ports that have left audit mode. It returns the others, or nil if the file is up to date.
func (c *checkpoints) takeChanges(isAudited func(key string) bool) map[string]time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.times)
	maps.DeleteFunc(c.times, func(key string, _ time.Time) bool { return !isAudited(key) })
	if !c.isChanged && len(c.times) == before {
		return nil
	}
	c.isChanged = false
	return maps.Clone(c.times)
}

func (c *checkpoints) write(isAudited func(key string) bool) error {
	times := c.takeChanges(isAudited)
	if times == nil {
		return nil
	}
	if len(times) == 0 {
		return os.Remove(c.file)
	}
	data, err := json.Marshal(times)
	if err != nil {
		return err
	}
	if err := os.WriteFile(c.file+".new", data, 0o600); err != nil {
		return err
	}
	return os.Rename(c.file+".new", c.file)
}

// keepCheckpoints writes the checkpoints regularly, and once more when ctx ends.
func (u *Auditor) keepCheckpoints(ctx context.Context) {
	isAudited := func(key string) bool {
		a, _ := u.cfg.Attachments.Get(key)
		return a.IsAudited()
	}
	for isLast := false; !isLast; {
		isLast = backoff.Sleep(ctx, checkpointInterval) != nil
		if err := u.checkpoints.write(isAudited); err != nil && !errors.Is(err, fs.ErrNotExist) {
			u.cfg.Log.Debug("can't record that ports in audit mode are watched; a restart will show a longer gap", "err", err)
		}
	}
}
