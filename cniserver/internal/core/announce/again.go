// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package announce

import "time"

// Repeat schedules one more frame for each address of an attachment that has been announced.
func (n *Announcer) Repeat(key string) {
	n.planRepetitions(key)
	n.reconciler.Schedule(checkSend, key, 0)
}

func (n *Announcer) planRepetitions(key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	for i, old := range n.schedules[key] {
		if old.isFinished() {
			n.schedules[key][i] = announcement{Address: old.Address, mac: old.mac, due: now, firstSent: now}
		}
	}
}
