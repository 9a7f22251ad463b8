// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
)

// grantStatusInterval is the least time between two counts of the addresses in NetworkGrants.
const grantStatusInterval = time.Second

// rightsChecker is an optional interface of a Source that becomes synced without the kinds that it may not list.
type rightsChecker interface {
	// IsForbidden reports whether objects of a kind may be missing for that reason. When the result changes, the source
	// reports a change of the kind with an empty name.
	IsForbidden(kind string) bool
}

// grantStatusUpdater is an optional interface of a GrantStatusWriter, with which one change needs no copy of all statuses.
// It replaces SetGrantStatuses, which a wrapper may have overridden. So a wrapper gets the same statuses through that method.
type grantStatusUpdater interface {
	// UpdateGrantStatuses replaces some of the statuses that NetworkGrants should have, and forgets those that are nil.
	UpdateGrantStatuses(changes map[types.UID]*v1alpha1.NetworkGrantStatus)
}

// granting holds what the loop has reported about static ranges.
type granting struct {
	logged     []string          // the mistakes in the installation's settings
	isLogDue   bool              // logged may be out of date
	writer     GrantStatusWriter // nil if the source is none
	rights     rightsChecker     // nil if the source is none
	nextStatus time.Time
}

func newGranting(cfg Config) granting {
	writer, _ := cfg.Source.(GrantStatusWriter)
	return granting{writer: writer, rights: sourceFeature[rightsChecker](cfg)}
}

func (l *loop) updateRanges() {
	if l.state.UpdateRanges() {
		l.granting.isLogDue = true
		l.setLearners() // a range may have been opened to adoption
		l.problems.Set(object.KindGrant, l.state.GrantProblems())
	}
}

// logRangeMistakes logs the new mistakes in the installation's settings, which have no object to report on.
func (l *loop) logRangeMistakes() {
	l.granting.isLogDue = false
	mistakes := l.state.StaticRangeMistakes()
	for _, mistake := range mistakes {
		if !slices.Contains(l.granting.logged, mistake) {
			l.log.Warn("an item of the static ranges has no effect, or not the intended one", "err", mistake)
		}
	}
	l.granting.logged = mistakes
}

func (l *loop) grantStatusesDue() bool { return l.granting.writer != nil && l.state.GrantStatusesDue() }

func (l *loop) reportGrantStatuses() {
	if !l.grantStatusesDue() || time.Now().Before(l.granting.nextStatus) {
		return
	}
	if updater, ok := l.granting.writer.(grantStatusUpdater); ok {
		updater.UpdateGrantStatuses(l.state.TakeGrantStatusChanges())
	} else {
		l.granting.writer.SetGrantStatuses(l.state.TakeGrantStatuses())
	}
	l.granting.nextStatus = time.Now().Add(grantStatusInterval)
}

// withdrawGrantStatuses leaves the statuses to other zones while the loop has no session, and so follows no changes.
func (l *loop) withdrawGrantStatuses() {
	if l.granting.writer != nil {
		l.granting.writer.SetGrantStatuses(nil)
		l.state.InvalidateGrantStatuses()
	}
}
