// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
)

// bootTime holds the time and the boot ID of the node's last boot. A Keeper's clock is that time plus CLOCK_BOOTTIME,
// which can't be set and keeps running during suspend. The time is taken from the wall clock once, and all Keepers use
// it until the next reboot. Setting the wall clock later changes nothing, because a DHCP server counts by its own
// clock.
type bootTime struct {
	Boot string    `json:"boot"`
	Time time.Time `json:"time"`
}

// clockFile is the file in the Keeper's directory that holds the bootTime. No record has this name.
const clockFile = "clock"

// initClock reads the stored boot time, or computes and stores a new one if the node has rebooted since.
func (k *Keeper) initClock() error {
	boot, err := k.opener.netnsID("", nil)
	if err != nil {
		return err
	}
	b, _ := os.ReadFile(filepath.Join(k.cfg.Dir, clockFile))
	_ = json.Unmarshal(b, &k.boot) // a file that is missing or damaged has no time
	if k.boot.Boot == boot && !k.boot.Time.IsZero() {
		return nil
	}
	since, wall := k.clocks()
	now := wall
	for _, r := range k.records.All() {
		if r.Lease != nil && r.Lease.Acquired.After(now) {
			now = r.Lease.Acquired // a node whose clock battery is empty starts in 1970
		}
	}
	if now.After(wall) {
		k.cfg.Log.Warn("wall clock is behind the newest DHCP lease; using the time of the lease instead", "clock", wall, "known", now)
	}
	k.boot = bootTime{Boot: boot, Time: now.Add(-since).Round(0).UTC()}
	k.saveClock()
	return nil
}

// clocks returns the time since the node's boot, and the time of the wall clock.
func (k *Keeper) clocks() (uptime time.Duration, wall time.Time) {
	if k.cfg.Uptime != nil {
		return k.cfg.Uptime(), wallClock()
	}
	return k.opener.clocks()
}

// saveClock writes the boot time to disk, so that the next Keeper uses the same clock.
func (k *Keeper) saveClock() {
	b, err := json.Marshal(k.boot)
	if err == nil {
		err = store.WriteFile(filepath.Join(k.cfg.Dir, clockFile), append(b, '\n'))
	}
	if err != nil {
		k.cfg.Log.Warn("can't record the boot time; leases may end early or late if the clock is set before a restart",
			"err", err)
	}
}

// Now returns the time of the Keeper's clock, to which the times of its leases refer. That is the wall clock's time at
// the node's boot, plus the time since then. So a lease does not end early or late when the wall clock is set.
func (k *Keeper) Now() time.Time {
	since, _ := k.clocks()
	return k.boot.Time.Add(since)
}

// wallClockOffset returns how far the wall clock is ahead of the Keeper's. It rounds to milliseconds, because the two
// clocks are not read at the same moment.
func (k *Keeper) wallClockOffset() time.Duration {
	since, wall := k.clocks()
	return wall.Sub(k.boot.Time.Add(since)).Round(time.Millisecond)
}

// WallClock converts a time of the Keeper's clock to the wall clock as it is set
// now, for people and for other programs. The zero Time stays the zero Time.
func (k *Keeper) WallClock(t time.Time) time.Time { return shiftUnlessZero(t, k.wallClockOffset()) }

// FromWallClock converts a time of the wall clock, as it is set now, to the
// Keeper's clock. The zero Time stays the zero Time.
func (k *Keeper) FromWallClock(t time.Time) time.Time {
	return shiftUnlessZero(t, -k.wallClockOffset())
}

func shiftUnlessZero(t time.Time, d time.Duration) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(d)
}
