// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import "slices"

// granting holds what the loop has reported about static ranges.
type granting struct {
	logged []string // the mistakes in the installation's settings
}

func (l *loop) updateRanges() {
	if l.state.UpdateRanges() {
		l.setLearners() // a range may have been opened to adoption
	}
}

// logRangeMistakes logs the new mistakes in the installation's settings, which have no object to report on.
func (l *loop) logRangeMistakes() {
	mistakes := l.state.StaticRangeMistakes()
	for _, mistake := range mistakes {
		if !slices.Contains(l.granting.logged, mistake) {
			l.log.Warn("an item of the static ranges has no effect", "err", mistake)
		}
	}
	l.granting.logged = mistakes
}
